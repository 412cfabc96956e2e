// A BullMQ producer and one worker for each port, which keep running while their servers are replaced.
//
// usage: node restarts.mjs PASSWORD_FILE PORT...
// Prints "added N" for each acknowledged job and "done N PORT" for each execution. When its standard input closes, it
// prints "stopped" and adds no more jobs.
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import Redis from 'ioredis';

const [passwordFile, ...ports] = process.argv.slice(2);

// Reads the password for each connection, as an application with a mounted secret does.
class Client extends Redis {
  connect(callback) {
    this.options.password = readFileSync(passwordFile, 'utf8');
    return super.connect(callback);
  }

  duplicate(options) {
    return new Client({ ...this.options, ...options });
  }
}

const connect = port => new Client({
  host: '127.0.0.1', port: Number(port), maxRetriesPerRequest: null, retryStrategy: () => 50, maxLoadingRetryTime: 100,
});
const report = error => {
  if (!['ECONNREFUSED', 'ECONNRESET', 'EPIPE'].includes(error.code)) console.log(`error ${error.message}`);
};
for (const port of ports) {
  new Worker('jobs', async job => console.log(`done ${job.data.n} ${port}`), {
    connection: connect(port), lockDuration: 10000, stalledInterval: 1000, runRetryDelay: 100,
  }).on('error', report);
}
const queue = new Queue('jobs', { connection: connect(ports[0]) }).on('error', report);

process.stdin.resume();
for (let n = 0; !process.stdin.readableEnded; n++) {
  // Because of the delay, some jobs are pending at every restart.
  await queue.add('job', { n }, { jobId: `job-${n}`, delay: n % 2 * 1000 })
    .then(() => console.log(`added ${n}`), report);
  await pause(25);
}
console.log('stopped');
