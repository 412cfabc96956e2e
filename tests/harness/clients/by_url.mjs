// BullMQ with nothing but REDIS_URL and NODE_EXTRA_CA_CERTS. Prints "done" after one job. See README.md.
import { strictEqual as expect } from "node:assert";
import { Queue, QueueEvents, Worker } from "bullmq";

const options = { connection: { url: process.env.REDIS_URL } };
const fail = (error) => {
  console.log(error);
  process.exit(1);
};
const queue = new Queue("jobs", options).on("error", fail);
const events = new QueueEvents("jobs", { ...options, lastEventId: "0" }).on("error", fail);
const worker = new Worker("jobs", async (job) => 2 * job.data.number, options).on("error", fail);
const job = await queue.add("double", { number: 21 });
expect(await job.waitUntilFinished(events), 42);
expect((await queue.getWorkers()).length, 1);
await Promise.all([worker.close(), events.close()]);
await queue.obliterate();
await queue.close();
console.log("done");
