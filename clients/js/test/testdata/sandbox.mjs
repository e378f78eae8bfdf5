// A sandboxed processor. It returns the id of its operation, or for the job "look" what it sees of its sandbox.
import { parentPort } from 'node:worker_threads';
import { Client } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import Redis from 'ioredis';

const listenersBefore = process.listenerCount('SIGTERM');
const redis = new Redis(process.env.SANDBOX_STORE, { lazyConnect: true });
const client = new Client(redis, { leaseMs: 3_600_000, storeTimeoutMs: 60_000 });
const idOf = (job, op) => op.id;

const processors = {
  plain: idempotent(client, idOf),
  keyed: idempotent(client, idOf, { key: (job) => job.data.order }),
  look: ({ id, name, data, opts, timestamp, processedOn }) => ({
    job: { id, name, data, jobId: opts.jobId, timestamp, isProcessed: processedOn > 0 },
    isThread: parentPort !== null,
    isWatched: process.listenerCount('SIGTERM') > listenersBefore,
  }),
};

export default (job, token) => processors[job.name](job, token);
