// A worker of a trial. It stops as BullMQ's manual says, and knows nothing of Hapax.
import { Worker } from 'bullmq';
import processor, { report, setup } from './processor.mjs';

const { plan, host, brokerPort, queueName } = setup;
const worker = new Worker(queueName, plan.sandbox ? new URL('processor.mjs', import.meta.url) : processor, {
  ...plan.worker,
  connection: { host, port: brokerPort },
  useWorkerThreads: plan.sandbox === 'thread',
  lockDuration: 3_600_000, // the trial removes the locks of a dead worker
  stalledInterval: 100,
  autorun: false,
});

async function stop() {
  await report('closing');
  await worker.close();
  process.exit();
}

const seen = new Set();
worker.on('active', ({ id }) => !seen.has(id) && seen.add(id).size === plan.jobsPerWorker && stop());
worker.on('error', console.error);
process.on('SIGTERM', stop);
process.stdin.on('end', () => process.exit(1)).resume(); // the trial has died

await report('started', { id: worker.id });
await worker.run();
