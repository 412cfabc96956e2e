// node-redis, ioredis or BullMQ as a Redis Cluster client, until it is killed. See README.md.
const [library, ...ports] = process.argv.slice(2);
const seeds = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const key = (activity, tag) => `${library}:${activity}:{${tag}}`;
const TAGS = ["a", "b", "c"];
const PAUSE_MS = Number(process.env.PAUSE_MS ?? 50);
const PUSH = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
const ignore = () => {}; // only failed commands count
const report = (activity) => (number) => console.log(`ok ${activity} ${number}`);

function checkFresh(written, read) {
  if (Number(read) < written) console.log(`stale read ${written} ${read}`);
}

async function ioredisActivities() {
  const { Cluster } = await import(library);
  const connect = (options) => new Cluster(seeds, options).on("error", ignore);
  const client = connect(), replicas = connect({ scaleReads: "slave" });
  // A client that only subscribes gets no MOVED. Without a periodic refresh, it may know only a removed shard's nodes,
  // and version 5 does not follow a sharded channel that moves.
  const refresh = process.env.SHARDS_ARE_REMOVED ? { slotsRefreshInterval: 1000 } : {};
  const subscriber = connect(refresh), shardSubscriber = connect({ shardedSubscribers: true, ...refresh });
  const execute = async (batch) => {
    for (const [error] of await batch.exec()) if (error) throw error;
  };
  await subscriber.on("message", (_, text) => report("message")(text)).subscribe(library);
  await shardSubscriber.on("smessage", (_, text) => report("smessage")(text)).ssubscribe(library);
  return {
    single: (n) => client.rpush(key("single", "a"), n),
    script: (n) => client.eval(PUSH, 1, key("script", "b"), n),
    multi: (n) => execute(client.multi().rpush(key("multi", "c"), n).llen(key("multi", "c"))),
    // ioredis refuses a pipeline that spans shards.
    pipeline: (n) => Promise.all(TAGS.map((tag) =>
      execute(client.pipeline().rpush(key("pipeline", tag), n).llen(key("pipeline", tag))))),
    replica: async () => checkFresh(await client.incr(library), await replicas.get(library)),
    publish: (n) => Promise.all([client.publish(library, n), client.spublish(library, n)]),
  };
}

async function nodeRedisActivities() {
  const { createCluster } = await import(library);
  const rootNodes = seeds.map((socket) => ({ socket }));
  const connect = async (options) => {
    const cluster = createCluster({ rootNodes, ...options }).on("error", ignore);
    await cluster.connect();
    return cluster;
  };
  const client = await connect(), replicas = await connect({ useReplicas: true }), subscriber = await connect();
  await subscriber.subscribe(library, report("message"));
  await subscriber.sSubscribe(library, report("smessage"));
  return {
    single: (n) => client.rPush(key("single", "a"), n),
    script: (n) => client.eval(PUSH, { keys: [key("script", "b")], arguments: [n] }),
    multi: (n) => client.multi().rPush(key("multi", "c"), n).lLen(key("multi", "c")).exec(),
    pipeline: (n) => Promise.all(TAGS.map((tag) => client.rPush(key("pipeline", tag), n))),
    replica: async () => checkFresh(await client.incr(library), await replicas.get(library)),
    publish: (n) => Promise.all([client.publish(library, n), client.sPublish(library, n)]),
  };
}

// The worker records each job in the list that the test compares with the acknowledged jobs.
async function bullmqActivities() {
  const { Queue, Worker } = await import("bullmq");
  const { Cluster } = await import("ioredis");
  const connect = () => new Cluster(seeds, { redisOptions: { maxRetriesPerRequest: null } }).on("error", ignore);
  const client = connect();
  const queue = new Queue("{jobs}", { connection: connect() }).on("error", ignore);
  const work = (job) => client.rpush(key("job", "a"), job.data.n);
  const recovery = { lockDuration: 2000, stalledInterval: 500, maxStalledCount: 100 }; // of jobs whose reply was lost
  new Worker("{jobs}", work, { connection: connect(), concurrency: 4, ...recovery })
    .on("error", ignore)
    .on("completed", (job) => report("completed")(job.data.n));
  return { job: (n) => queue.add("job", { n }, { jobId: `job-${n}`, delay: n % 5 === 0 ? 20 : 0 }) };
}

async function repeat(activity, run) {
  for (let number = 1; ; number++) {
    try {
      await run(String(number));
      report(activity)(number);
    } catch (error) {
      console.log(`error ${activity} ${number} ${JSON.stringify([error, ...error.previousErrors ?? []].join("; "))}`);
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

const activities = await (library === "bullmq" ? bullmqActivities()
  : library.startsWith("ioredis") ? ioredisActivities() : nodeRedisActivities());
for (const [activity, run] of Object.entries(activities)) repeat(activity, run);
