// A BullMQ producer and worker behind Sentinel, with the settings and timeouts that hamok-init names.
//
// usage: node operations.mjs NAME
// Prints "added NAME-N" for each acknowledged job, and "failed NAME-N ..." for each refused one, until it is killed.
import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const { REDIS_URL, SENTINELS, SENTINEL_MASTER, SENTINEL_PASSWORD } = process.env;
const { protocol, username, password } = new URL(REDIS_URL);
const connection = {
  sentinels: SENTINELS.split(",").map((each) => ({ host: each.split(":")[0], port: Number(each.split(":")[1]) })),
  name: SENTINEL_MASTER, sentinelPassword: SENTINEL_PASSWORD, username, password,
  connectTimeout: 3000, socketTimeout: 3000, maxRetriesPerRequest: null, retryStrategy: () => 100,
  ...(protocol === "rediss:" && { tls: {}, sentinelTLS: {}, enableTLSForSentinelMode: true }),
};
const print = (line) => writeSync(1, `${line}\n`);
const report = (error) => print(`error ${error.message}`);
const queue = new Queue("jobs", { connection }).on("error", report);
new Worker("jobs", async () => {}, {
  connection, drainDelay: 1, lockDuration: 2000, stalledInterval: 500, maxStalledCount: 1000, runRetryDelay: 100,
}).on("error", report);

for (let n = 0; ; n++) {
  const jobId = `${process.argv[2]}-${n}`;
  // Because of the delay, some jobs are always pending.
  await queue.add("job", {}, { jobId, delay: n % 2 * 500 })
    .then(() => print(`added ${jobId}`), (error) => print(`failed ${jobId} ${error.message}`));
  await sleep(50);
}
