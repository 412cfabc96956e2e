// BullMQ's everyday jobs, taken by workers on three nodes.
//
// usage: node bullmq.mjs SECONDS PORT PORT PORT; prints "started", adds jobs for that long, and ends with
// one line of JSON when all jobs are done. REDIS_PASSWORD may have a password.
import { FlowProducer, Queue, Worker } from 'bullmq';

const [SECONDS, ...ports] = process.argv.slice(2).map(Number);
const JOBS = 40 * SECONDS;
const connection = at => ({
  host: '127.0.0.1', port: ports[at % ports.length], maxRetriesPerRequest: null,
  password: process.env.REDIS_PASSWORD, retryStrategy: () => 50,
});
const pause = ms => new Promise(resolve => setTimeout(resolve, ms));
const times = new Map(); // a job's name, and how often it was done

const work = async job => {
  if (job.name === 'fails once' && job.attemptsMade === 0) throw new Error('once');
  times.set(job.name + ' ' + job.data.n, (times.get(job.name + ' ' + job.data.n) ?? 0) + 1);
};
const workers = ports.map((_, at) => new Worker('jobs', work, {
  connection: connection(at), concurrency: 4, stalledInterval: 2000,
}));
const queue = new Queue('jobs', { connection: connection(1) });
const flows = new FlowProducer({ connection: connection(2) });
// The connections of a node that is dead; BullMQ tries again by itself.
for (const one of [...workers, queue, flows]) one.on('error', () => {});

const child = n => ({ name: 'child', data: { n }, queueName: 'jobs' });
await flows.add({ name: 'parent', data: { n: 0 }, queueName: 'jobs', children: [child(0), child(1)] });
await queue.add('later', { n: 0 }, { delay: 1000 });
await queue.add('fails once', { n: 0 }, { attempts: 3, backoff: 100 });
await queue.upsertJobScheduler('again', { every: 300, limit: 3 }, { name: 'repeated', data: { n: 0 } });
console.log('started');
for (let n = 0; n < JOBS; n++) {
  await queue.add('usual', { n }, { jobId: `usual-${n}`, priority: n % 3 });
  await pause(25);
}
const others = ['parent 0', 'child 0', 'child 1', 'later 0', 'fails once 0'];
const isDone = () => others.every(name => times.has(name)) && times.get('repeated 0') >= 3 &&
  [...times.keys()].filter(name => name.startsWith('usual')).length === JOBS;
while (!isDone()) await pause(50);
while ((await queue.getActiveCount()) > 0) await pause(50);
const counts = await queue.getJobCounts('failed', 'waiting', 'delayed', 'prioritized');
const twice = [...times].filter(([name, count]) => count > 1 && !name.startsWith('repeated'));
console.log(JSON.stringify({ counts, twice }));
process.exit(0);
