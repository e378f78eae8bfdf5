// The application of a trial. It reports each step to the trial, which may answer with a fault.
import { once } from 'node:events';
import http from 'node:http';
import { threadId } from 'node:worker_threads';
import { Client, didNotHappen, happened } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import Redis from 'ioredis';

export const setup = JSON.parse(process.env.TRIAL);
const { plan, host, trialPort, storePort, workerName, settings } = setup;
/** The trial finds it in the connections to the store, and so knows whose claims they carry. */
const owner = `${workerName}${process.pid}.${threadId}.`;

process.on('disconnect', () => process.kill(process.pid, 'SIGKILL')); // a sandbox has lost its worker

export async function report(point, details) {
  const request = http.request({ host, port: trialPort, method: 'POST', agent: false });
  const [response] = await once(request.end(JSON.stringify({ point, owner, workerName, ...details })), 'response');
  return (await response.toArray()).join('');
}

class Declined extends Error {}

async function reach(point, job) {
  const answer = await report(point, job.data);
  if (answer === 'decline') throw new Declined('declined');
  if (answer === 'throw') throw new Error('the bank has not answered');
  if (answer === 'exit') process.exit(1);
}

async function pay(job) {
  await reach('before', job);
  await reach('after', job); // this report is the effect
  return `paid ${job.data.order}`;
}

async function reconcile(_, job) {
  return (await report('reconcile', job.data)) === 'paid' ? happened(`paid ${job.data.order}`) : didNotHappen();
}

function protect() {
  const redis = new Redis(storePort, host, { connectionName: owner }).on('error', () => {});
  return idempotent(new Client(redis), pay, {
    ...settings,
    nothingDoneOn: [Declined],
    ...(plan.identity === 'key' && { key: (job) => job.data.order, fingerprint: (job) => job.data.order }),
    ...(plan.reconciles && { reconcile }),
    ...(plan.sandbox && (plan.worker.maxStartedAttempts || plan.lacksMoveToWait) && { graceInWorker: true }),
  });
}

// The worker of a sandbox loads this file only for `setup` and `report`.
const runsJobs = !plan.sandbox || !process.argv[1].endsWith('worker.mjs');
const work = runsJobs && storePort ? protect() : pay;

export default async function processor(job, token) {
  const value = await work(job, token);
  await reach('returned', job);
  return value;
}
