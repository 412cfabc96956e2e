// BullMQ with a queue that fills the memory. See README.md.
//
// usage: node full_queue.mjs add|work PORT; the jobs have the sizes in JOB_BYTES in turn
import { randomBytes } from 'node:crypto';
import { Queue, Worker } from 'bullmq';

const connection = { host: '127.0.0.1', port: Number(process.argv[3]), maxRetriesPerRequest: null };

if (process.argv[2] === 'work') {
  const worker = new Worker('jobs', async job => console.log(`done ${job.data.number}`), { connection, concurrency: 4 });
  worker.on('error', error => console.log(`error ${error.message}`));
} else {
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  const payloads = process.env.JOB_BYTES.split(' ').map(size => randomBytes(size / 2).toString('hex'));
  for (let number = 1; payloads.length > 0; number++) {
    const at = number % payloads.length;
    try {
      await queue.add('job', { number, payload: payloads[at] });
      console.log(`ok ${number}`);
    } catch (error) {
      console.log(`error ${error.message}`);
      payloads.splice(at, 1);
    }
  }
  await queue.disconnect();
}
