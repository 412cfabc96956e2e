// ioredis, node-redis or BullMQ as a client of a single Redis. See README.md.
import { deepStrictEqual as expect } from "node:assert";

const [program, port, name] = process.argv.slice(2);
const address = { host: "127.0.0.1", port: Number(port) };
const keys = (kind) => Array.from({ length: 12 }, (_, number) => `${name}:${kind}:${number}`);
const complain = (error) => console.log(`error ${error}`);

// Until standard input closes. An exception ends the program.
async function repeat(work) {
  let stopped = false;
  process.stdin.on("end", () => { stopped = true; }).resume();
  for (let number = 1; !stopped; number++) {
    await work(number);
    console.log(`ok ${number}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  process.stdout.write("", () => process.exit(0));
}

async function connect() {
  const library = await import(program);
  const isIoredis = program.startsWith("ioredis");
  const client = isIoredis ? new library.Redis(address) : library.createClient({ socket: address });
  client.on("error", complain).on("reconnecting", () => complain("the connection was lost"));
  if (!isIoredis) await client.connect();
  return {
    send: (...words) => isIoredis ? client.call(...words.map(String)) : client.sendCommand(words.map(String)),
    async countTwice(first, second) {
      const replies = await client.multi().incr(first).incr(second).exec();
      return isIoredis ? replies.map(([error, reply]) => error ?? reply) : replies;
    },
    subscribe: (listener) => isIoredis ? client.on("message", (_, text) => listener(text)).subscribe(name)
      : client.subscribe(name, listener),
  };
}

// Every reply shows that the commands have run once, and in their order.
async function plain() {
  const { send, countTwice } = await connect(), waiter = await connect();
  const counters = keys("counter"), values = keys("value");
  const script = await send("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])");
  let deliver;
  await (await connect()).subscribe((text) => deliver(text));
  await repeat(async (number) => {
    const queue = `${name}:queue:${number}`, taken = waiter.send("BLPOP", queue, 0);
    expect(await Promise.all(counters.flatMap((key) => [send("INCR", key), send("GET", key)])),
      counters.flatMap(() => [number, `${number}`]));
    await send("MSET", ...values.flatMap((key) => [key, `${key}=${number}`]));
    expect(await send("MGET", ...values), values.map((key) => `${key}=${number}`));
    expect(await send("DEL", ...values), values.length);
    expect(await countTwice(`{${name}}:first`, `{${name}}:second`), [number, number]);
    expect(await send("EVALSHA", script, 1, `${name}:scripted`), number);
    await send("RPUSH", queue, number);
    expect(await taken, [queue, `${number}`]);
    const message = new Promise((resolve) => { deliver = resolve; });
    await send("PUBLISH", name, number);
    expect(await message, `${number}`);
  });
}

async function bullmq() {
  const { Queue, Worker } = await import("bullmq");
  const options = { connection: { ...address, db: 1 } };
  if (program === "bullmq-worker") {
    new Worker(name, async (job) => console.log(`done ${job.data.number}`), { ...options, concurrency: 4 })
      .on("error", complain).on("failed", (_, error) => complain(error)).on("stalled", () => complain("a stalled job"));
    return;
  }
  const queue = new Queue(name, options).on("error", complain);
  await repeat((number) => queue.add("job", { number }, { delay: number % 5 === 0 ? 20 : 0, priority: number % 3 }));
}

await (program.startsWith("bullmq") ? bullmq() : plain());
