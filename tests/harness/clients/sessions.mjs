// node-redis or ioredis between two nodes: it caches, watches and waits. See README.md.
//
// usage: node sessions.mjs redis|ioredis PORT OTHER_PORT [CHECK]
import assert from "node:assert/strict";

const [library, port, otherPort] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])];
const patienceSeconds = 20;
const increments = 50;
const jobs = 50;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function until(condition, text) {
  const deadline = Date.now() + patienceSeconds * 1000;
  while (!await condition()) {
    assert(Date.now() < deadline, text);
    await pause(1);
  }
}

// --- the few calls in which the two libraries differ ---------------------------------------------

// It keeps a cache by itself.
async function withRedis() {
  const { BasicClientSideCache, createClient, WatchError } = await import("redis");
  const connect = (at, options = {}) =>
    createClient({ socket: { host: "127.0.0.1", port: at }, ...options })
      .on("error", () => {}).connect();
  return {
    connect,
    connectCaching: async (at) => {
      const clientSideCache = new BasicClientSideCache({ ttl: 0, maxEntries: 0, evictPolicy: "LRU" });
      const client = await connect(at, { RESP: 3, clientSideCache });
      return {
        get: (key) => client.get(key),
        hits: () => clientSideCache.stats().hitCount,
        has: () => clientSideCache.size() > 0,
        end: () => client.destroy(),
      };
    },
    // False: somebody else was faster.
    increment: async (client, key) => {
      await client.watch(key);
      const value = Number(await client.get(key));
      try {
        await client.multi().set(key, String(value + 1)).exec();
        return true;
      } catch (error) {
        if (error instanceof WatchError) return false;
        throw error;
      }
    },
    push: (client, key, value) => client.rPush(key, value),
    move: (client, from, to) => client.blMove(from, to, "LEFT", "RIGHT", patienceSeconds),
    pop: async (client, keys, seconds) => {
      const popped = await client.blPop(keys, seconds);
      return popped && [popped.key, popped.element];
    },
    end: (client) => client.destroy(),
  };
}

// What is invalid comes to a second connection, for all keys that begin in some way.
async function withIoredis() {
  const { Redis } = await import("ioredis");
  const connect = async (at) => {
    const client = new Redis({ host: "127.0.0.1", port: at, lazyConnect: true });
    client.on("error", () => {});
    await client.connect();
    return client;
  };
  return {
    connect,
    connectCaching: async (at) => {
      const [client, listener, values] = [await connect(at), await connect(at), new Map()];
      let hits = 0;
      const id = await listener.client("ID");
      listener.on("messageBuffer", (_, keys) => {
        if (keys === null) values.clear();
        else keys.forEach((key) => values.delete(key.toString()));
      });
      await listener.subscribe("__redis__:invalidate");
      await client.client("TRACKING", "ON", "REDIRECT", id, "BCAST", "PREFIX", "cach");
      return {
        get: async (key) => {
          if (values.has(key)) hits++;
          else values.set(key, await client.get(key));
          return values.get(key);
        },
        hits: () => hits,
        has: () => values.size > 0,
        end: () => [client, listener].forEach((each) => each.disconnect()),
      };
    },
    increment: async (client, key) => {
      await client.watch(key);
      const value = Number(await client.get(key));
      return await client.multi().set(key, value + 1).exec() !== null;
    },
    push: (client, key, value) => client.rpush(key, value),
    move: (client, from, to) => client.blmove(from, to, "LEFT", "RIGHT", patienceSeconds),
    pop: (client, keys, seconds) => client.blpop(keys, seconds),
    end: (client) => client.disconnect(),
  };
}

const calls = await (library === "redis" ? withRedis() : withIoredis());

// --- what is tried -------------------------------------------------------------------------------

async function caches() {
  const [reader, writer] = [await calls.connectCaching(port), await calls.connect(otherPort)];
  for (const value of ["1", "2", "3"]) {
    await writer.set("cached", value);
    await until(async () => await reader.get("cached") === value, `${value} is not seen`);
    const before = reader.hits();
    await until(async () => await reader.get("cached") === value && reader.hits() > before,
      "nothing is cached");
  }
  await writer.del("cached");
  await until(() => !reader.has(), "what is gone stays");
  assert.equal(await reader.get("cached"), null);
  reader.end();
  calls.end(writer);
}

// Optimistic increments through both nodes at once: none is lost.
async function watches() {
  const clients = await Promise.all([port, otherPort].map((at) => calls.connect(at)));
  await Promise.all(clients.map(async (client) => {
    for (let done = 0; done < increments;) done += await calls.increment(client, "watched");
  }));
  assert.equal(await clients[0].get("watched"), String(2 * increments));
  clients.forEach(calls.end);
}

async function waits() {
  const [worker, producer] = [await calls.connect(port), await calls.connect(otherPort)];
  const taken = [];
  const working = (async () => {
    while (taken.length < jobs) taken.push(await calls.move(worker, "jobs", "taken"));
  })();
  const expected = Array.from({ length: jobs }, (_, job) => String(job));
  for (const job of expected) await calls.push(producer, "jobs", job);
  await working;
  assert.deepEqual(taken, expected);
  assert.deepEqual(await calls.pop(worker, ["empty", "taken"], 1), ["taken", "0"]);
  assert.equal(await calls.pop(worker, ["empty"], 0.01), null);
  calls.end(worker);
  calls.end(producer);
}

for (const check of [caches, watches, waits]) {
  if (check.name !== (process.argv[5] ?? check.name)) continue;
  try {
    await check();
    console.log(`ok ${check.name}`);
  } catch (error) {
    console.log(`FAILED ${check.name}: ${String(error).replaceAll("\n", " ")}`);
  }
}
process.exit(0);
