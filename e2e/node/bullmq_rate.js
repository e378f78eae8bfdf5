// Compares how many jobs a second BullMQ adds and runs on two servers, in turns:
// node bullmq_rate.js PORT OTHER_PORT.
const { Queue, Worker } = require('bullmq');

const jobs = 1000, turns = 31, concurrency = 50;

function connect(port) {
  const connection = { host: '127.0.0.1', port: Number(port) };
  const queue = new Queue('rate', { connection, defaultJobOptions: { removeOnComplete: 100 } });
  return { queue, worker: new Worker('rate', async (job) => job.data.n, { connection, concurrency }) };
}

async function rate({ queue, worker }) {
  let added = 0, completed = 0;
  const done = new Promise((resolve) => worker.on('completed', () => ++completed === jobs && resolve()));
  const produce = async () => {
    while (added < jobs) await queue.add('job', { n: added++ });
  };
  const begun = performance.now();
  await Promise.all([done, ...Array.from({ length: concurrency }, produce)]);
  worker.removeAllListeners('completed');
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
  await Promise.all(servers.flatMap(({ queue, worker }) => [queue.close(), worker.close()]));
}

main();
