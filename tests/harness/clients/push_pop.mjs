// ioredis, node-redis and BullMQ with their defaults: they push numbers and pop them again. See README.md.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { library, port, interval, sentinels: sentinelPorts } = JSON.parse(process.argv[2]);
const host = "127.0.0.1";
const sentinels = sentinelPorts.map((port) => ({ host, port }));
const ioredisOptions = sentinels.length ? { name: "mymaster", sentinels } : { host, port };
const report = (error) => console.log(`error ${JSON.stringify(String(error))}`);
const ignore = () => {}; // Only failed commands count.
let stopped = false, numbers = 0;
process.stdin.on("end", () => { stopped = true; }).resume();

async function attempt(action) {
  try {
    await action();
  } catch (error) {
    report(error);
    await sleep(100);
  }
}

async function produce(push) {
  while (!stopped) {
    const number = `${process.pid}-${numbers++}`;
    await attempt(() => push(number).then(() => console.log(`ok ${number}`)));
    if (interval) await sleep(interval * 1000);
  }
}

async function consume(pop) {
  for (;;) await attempt(() => pop().then((number) => number && console.log(`done ${number}`)));
}

async function runIoredis({ Redis }) {
  const [producer, consumer] = [0, 1].map(() => new Redis(ioredisOptions).on("error", ignore));
  for (let i = 0; i < 3; i++) produce((number) => producer.rpush(library, number));
  consume(async () => (await consumer.blpop(library, 1))?.[1]);
}

async function runNodeRedis({ createClient, createSentinel }) {
  const create = () => sentinels.length ? createSentinel({ name: "mymaster", sentinelRootNodes: sentinels })
    : createClient({ url: `redis://${host}:${port}` });
  const [producer, consumer] = [create(), create()];
  await Promise.all([producer, consumer].map((client) => client.on("error", ignore).connect()));
  for (let i = 0; i < 3; i++) produce((number) => producer.rPush(library, number));
  consume(async () => (await consumer.blPop(library, 1))?.element);
}

async function runBullmq({ Queue, Worker }) {
  const queue = new Queue(library, { connection: ioredisOptions }).on("error", ignore);
  new Worker(library, async (job) => console.log(`done ${job.data}`), { connection: ioredisOptions })
    .on("error", report);
  produce((number) => queue.add("work", number));
}

const manifest = readFileSync(new URL(`node_modules/${library}/package.json`, import.meta.url));
console.log(`version ${JSON.parse(manifest).version}`);
const run = { "ioredis-6": runIoredis, "redis-6": runNodeRedis, bullmq: runBullmq }[library];
await run(await import(library));
