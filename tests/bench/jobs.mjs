// The BullMQ load of applications.py: concurrent producers on one queue, and one worker.
//
// Reads one run from each line of standard input, as JSON: {port, jobs, concurrency, bytes}.
// Prints the seconds from the first job added to the last job completed.
import { createInterface } from 'node:readline';
import { Queue, Worker } from 'bullmq';

const fail = error => {
  console.error(error);
  process.exit(1);
};

async function run({ port, jobs, concurrency, bytes }) {
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
  const data = { text: 'x'.repeat(bytes) };
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  const worker = new Worker('jobs', async () => {}, { connection, concurrency });
  queue.on('error', fail);
  worker.on('error', fail).on('failed', (_job, error) => fail(error));
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

  let added = 0;
  let completed = 0;
  const done = new Promise(resolve => worker.on('completed', () => ++completed === jobs && resolve()));
  const produce = async () => {
    while (added++ < jobs) await queue.add('job', data);
  };
  const start = performance.now();
  await Promise.all([done, ...Array.from({ length: concurrency }, produce)]);
  const seconds = (performance.now() - start) / 1000;
  await Promise.all([worker.close(), queue.close()]);
  return seconds;
}

for await (const line of createInterface({ input: process.stdin })) console.log(await run(JSON.parse(line)));
