// BullMQ by URL and ioredis through Sentinel, with the settings and timeouts that hamok-init names. See README.md.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const { REDIS_URL, SENTINELS, SENTINEL_MASTER, SENTINEL_PASSWORD } = process.env;
const { username, password } = new URL(REDIS_URL);
const ignore = () => {};
const socketTimeout = 3000;
const options = { connection: { url: REDIS_URL, socketTimeout }, drainDelay: 1 };
const queue = new Queue("jobs", options).on("error", ignore);
const worker = new Worker("jobs", async () => {}, options).on("error", ignore);
const client = new Redis({
  sentinels: SENTINELS.split(",").map((each) => ({ host: each.split(":")[0], port: Number(each.split(":")[1]) })),
  name: SENTINEL_MASTER, sentinelPassword: SENTINEL_PASSWORD, username, password, socketTimeout,
  tls: {}, sentinelTLS: {}, enableTLSForSentinelMode: true,
}).on("error", ignore);

async function retry(action) {
  while (!(await action().catch(ignore))) await sleep(100);
}

const work = () => Promise.all([
  new Promise((resolve) => worker.once("completed", resolve)),
  retry(() => queue.add("job", {})),
  retry(() => client.incr("node")),
]);

await work();
console.log("connected");
await once(process.stdin, "data");
await work();
console.log("done");
process.exit(0);
