// BullMQ with a queue that fills the memory. See README.md.
//
// usage: node full_queue.mjs add|work PORT
import { randomBytes } from 'node:crypto';
import { Queue, Worker } from 'bullmq';

const connection = { host: '127.0.0.1', port: Number(process.argv[3]), maxRetriesPerRequest: null };

if (process.argv[2] === 'work') {
  const worker = new Worker('jobs', async job => console.log(`done ${job.data.number}`), { connection, concurrency: 4 });
  worker.on('error', error => console.log(`error ${error.message}`));
} else {
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  const payload = randomBytes(10000).toString('hex');
  try {
    for (let number = 1; ; number++) {
      await queue.add('job', { number, payload });
      console.log(`ok ${number}`);
    }
  } catch (error) {
    console.log(`error ${error.message}`);
  }
  await queue.disconnect();
}
