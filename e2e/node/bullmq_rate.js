// Compares how many jobs a second BullMQ adds and runs on two servers, in turns:
// node bullmq_rate.js PORT OTHER_PORT. With APART=1, the worker has a process of its own.
const { fork } = require('child_process');
const { once } = require('events');
const { Queue, Worker } = require('bullmq');

const jobs = 1000, turns = 31, concurrency = 50;

const connectionTo = (port) => ({ host: '127.0.0.1', port: Number(port) });

// A worker emits 'message' after the last job of each turn.
function work(port) {
  let completed = 0;
  const worker = new Worker('rate', async (job) => job.data.n, { connection: connectionTo(port), concurrency });
  return worker.on('completed', () => ++completed % jobs === 0 && worker.emit('message'));
}

function connect(port) {
  const queue = new Queue('rate', { connection: connectionTo(port), defaultJobOptions: { removeOnComplete: 100 } });
  return { queue, busy: [], worker: process.env.APART ? fork(__filename, [port]) : work(port) };
}

async function rate({ queue, worker, busy }) {
  let added = 0;
  const done = once(worker, 'message');
  const produce = async () => {
    while (added < jobs) await queue.add('job', { n: added++ });
  };
  const begun = performance.now(), before = performance.eventLoopUtilization();
  await Promise.all([done, ...Array.from({ length: concurrency }, produce)]);
  busy.push(performance.eventLoopUtilization(before).utilization);
  return 1000 * jobs / (performance.now() - begun);
}

const quantile = (all, q) => all.sort((a, b) => a - b)[Math.round(q * (all.length - 1))];

async function main() {
  const servers = process.argv.slice(2).map(connect);
  const pairs = [];
  for (let i = 0; i <= turns; i++) pairs.push([await rate(servers[0]), await rate(servers[1])]);
  pairs.shift(); // Node was still compiling
  const ratio = (q) => quantile(pairs.map(([a, b]) => a / b), q).toFixed(2);
  const median = (i) => quantile(pairs.map((pair) => pair[i]), 0.5).toFixed(0);
  console.log(`jobs a second: ${median(0)} and ${median(1)}`);
  console.log(`ratio: ${ratio(0.5)}, of half the turns ${ratio(0.25)} to ${ratio(0.75)}`);
  console.log(`this process was busy: ${servers.map(({ busy }) => quantile(busy, 0.5).toFixed(2)).join(' and ')} of the time`);
  process.exit();
}

if (process.send) {
  work(process.argv[2]).on('message', () => process.send('done'));
  process.on('disconnect', () => process.exit());
} else {
  main();
}
