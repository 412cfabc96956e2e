// Libraries that are Lua scripts for the most part, on three nodes: redlock, rate-limiter-flexible
// and Bull at their everyday jobs.
//
// usage: node locks.mjs SECONDS PORT PORT PORT; prints "started", and ends with one line of JSON when all is done.
import Bull from 'bull';
import Redis from 'ioredis';
import limiter from 'rate-limiter-flexible';
import Redlock from 'redlock';

// SECONDS: how long locks are taken, so that leaders are killed meanwhile
const [SECONDS, ...ports] = process.argv.slice(2).map(Number);
const LOCK_MS = 1500;
const LOCKS_MIN = 50;
const POINTS = 5;
const JOBS = 10 * SECONDS;
// Before it is ready a node that has just come back says LOADING, and ioredis waits. Bull wants two of
// its three connections without that, and tries again by itself.
const connect = (port, type = 'client') => new Redis({
  host: '127.0.0.1', port, maxRetriesPerRequest: null, enableReadyCheck: type === 'client',
  retryStrategy: () => 50,
}).on('error', () => {});
const pause = ms => new Promise(resolve => setTimeout(resolve, ms));
const end = Date.now() + SECONDS * 1000;

// Two never hold one lock. Who could not give it back loses it after its time.
let taken = 0, overlaps = 0, holder = null;
async function lockAgainAndAgain(port) {
  const locks = new Redlock([connect(port)], { retryCount: -1, retryDelay: 10, retryJitter: 5 });
  locks.on('error', () => {});
  while (Date.now() < end || taken < LOCKS_MIN) { // A loaded machine needs longer.
    const lock = await locks.acquire(['lock'], LOCK_MS).catch(() => null);
    if (lock === null) continue;
    if (holder !== null && holder.expiration > Date.now()) overlaps++;
    holder = lock;
    taken++;
    await pause(5);
    if (holder === lock) holder = null;
    await locks.release(lock, { retryCount: 0 }).catch(() => {}); // It may be over already.
  }
}

// Of 12 calls at most 5 are let through. One that was sent again may have counted twice.
let allowed = 0, beyond = 0, keys = 0;
async function callTooOften() {
  const limits = ports.map(port => new limiter.RateLimiterRedis({
    storeClient: connect(port), points: POINTS, duration: 600, keyPrefix: 'calls',
  }));
  for (; Date.now() < end; keys++) {
    const calls = Array.from({ length: 12 }, (_, n) => limits[n % ports.length].consume(`${keys}`));
    const passed = (await Promise.allSettled(calls)).filter(call => call.status === 'fulfilled');
    allowed += passed.length;
    beyond += passed.length > POINTS;
    await pause(20);
  }
}

// Every job is done, by a worker of any node.
const times = new Map();
async function workOnJobs() {
  const queues = ports.map(port => new Bull('old jobs', {
    createClient: type => connect(port, type), settings: { stalledInterval: 2000, lockDuration: 10000 },
  }).on('error', () => {}));
  for (const queue of queues)
    queue.process(4, async job => { times.set(job.data.n, (times.get(job.data.n) ?? 0) + 1); });
  for (let n = 0; n < JOBS; n++) {
    await queues[n % queues.length].add({ n }, { jobId: `job-${n}`, delay: n % 10 === 0 ? 500 : 0 });
    await pause(SECONDS * 1000 / JOBS);
  }
  while (times.size < JOBS) await pause(50);
}

console.log('started');
await Promise.all([...ports, ...ports].map(lockAgainAndAgain).concat(callTooOften(), workOnJobs()));
const idle = Number(taken < LOCKS_MIN) + Number(allowed < 4 * keys);
// Bull promises to do a job at least once: a worker that was cut off for long loses its job to another.
const again = [...times.values()].filter(count => count > 1).length;
console.log(JSON.stringify({ counts: { overlaps, beyond, idle }, again, taken, allowed, keys }));
process.exit(0);
