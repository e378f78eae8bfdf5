// The programs of correct.test.mjs: correct-programs.mjs PORT first|retry. Each looks like a mistake that has a guard.
// A program calls `pay` in an operation, and returns the operation's value. It is called twice in each process.
import { once } from 'node:events';
import { IdempotencyConfig, makeIdempotent } from '@aws-lambda-powertools/idempotency';
import { Client, NothingDoneError } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import { idempotency } from '@hapaxkv/client/express';
import { HapaxPersistenceLayer } from '@hapaxkv/client/powertools';
import { Queue, Worker } from 'bullmq';
import express from 'express';
import createError from 'http-errors';
import Redis from 'ioredis';
import { warned } from '../dist/options.js';
import { host, newKey, patient, send } from './kit.mjs';

const connection = { host, port: Number(process.argv[2]) };
const role = process.argv[3];
const isRetry = role === 'retry';
const redis = new Redis(connection);
const client = new Client(redis, patient);

const run = (key, options) => async (pay) => (await client.run(key, pay, options)).value;

/** Sends a request with each set of headers. The handler throws `error` if the token has expired. */
const http =
  (options, headerSets = [{}], error) =>
  async (pay, name) => {
    const server = express()
      .use(express.json(), idempotency(client, { scope: () => 'ann', prefix: name, ...options }))
      .use((req, res, next) => (req.get('token') === 'expired' ? next(error()) : res.send(pay())))
      .use((error, req, res, next) => (res.headersSent ? next(error) : res.sendStatus(401)))
      .listen(0, host);
    await once(server, 'listening');
    let response;
    for (const headers of headerSets) response = await send(server.address().port, 'k', { headers });
    server.close();
    return response.text;
  };

/** Adds a job, or delivers it again if the queue still has its id. */
const job =
  (options, jobOptions = {}) =>
  async (pay, name) => {
    const queue = new Queue(name, { connection });
    const kept = jobOptions.jobId && (await queue.getJob(jobOptions.jobId));
    await (kept ? kept.retry('completed') : queue.add('pay', { order: 1042 }, jobOptions));
    const worker = new Worker(name, idempotent(client, pay, options), { connection, lockDuration: patient.leaseMs });
    const [, value] = await Promise.race([once(worker, 'completed'), once(worker, 'failed')]);
    await Promise.all([worker.close(), queue.close()]);
    return String(value);
  };

const renewed = [{ token: 'expired' }, { token: newKey() }];

const programs = {
  'a key with a missing customer': run('order:1042:customer:null', { verbatimKey: true }),
  'a key with an address like null': run('user:jane.null@example.com'),
  'a fingerprint in another order, with a new optional field': run('order:1', {
    fingerprint: isRetry ? { card: 'visa', coupon: undefined, cents: 5 } : { cents: 5, card: 'visa' },
  }),
  'a Date in another time zone': run('order:2', { fingerprint: { due: new Date(0) } }),
  'a fingerprint that has been through JSON': run('order:3', {
    fingerprint: isRetry ? [5, '1970-01-01T00:00:00.000Z'] : [5n, new Date(0)],
  }),
  'a user without an organization': http({ scope: () => 'null:user_2abc', verbatimScope: true }),
  'a caller that becomes text in a deploy': http({ scope: () => (isRetry ? '7' : 7) }),
  'a service at its name and its addresses': http(
    {},
    ['shop.example', 'Shop.example:443', 'localhost', '10.0.0.7', '[::1]:80'].map((host) => ({ host })),
  ),
  'a service with two names': http({ route: () => '' }, [{ host: 'a.example' }, { host: 'b.example' }]),
  'a webhook whose id is a number': http({ key: (req) => req.body.amount }),
  'a deliberate 401, and a renewed token': http({}, renewed, () => createError(401)),
  'NothingDoneError as 401, and a renewed token': http({}, renewed, () => new NothingDoneError()),
  'a job whose key is a number': job({ key: ({ data }) => data.order }),
  'a job whose key becomes text in a deploy': job({
    key: () => (isRetry ? '1234567890123456789' : 1234567890123456789n),
  }),
  'a job with a jobId that is delivered again': job({}, { jobId: 'order-7' }),
  'a jobId that stops duplicates': job({ oncePerJobId: true }, { jobId: 'order-7', removeOnComplete: true }),
  async 'a function of Powertools under two names'(pay, keyPrefix) {
    const lambdaContext = { getRemainingTimeInMillis: () => patient.leaseMs };
    const config = new IdempotencyConfig({ lambdaContext });
    const charge = makeIdempotent(pay, {
      persistenceStore: new HapaxPersistenceLayer(client, { mode: 'lease' }),
      keyPrefix,
      config,
    });
    const chargeAgain = charge;
    await charge({ order: 7 });
    return chargeAgain({ order: 7 });
  },
};

const results = {};
for (const [name, program] of Object.entries(programs)) {
  const result = { runs: 0, values: [], warnings: [] };
  process.emitWarning = (message) => result.warnings.push(message);
  warned.clear();
  const pay = () => {
    result.runs++;
    return `paid by ${role}`;
  };
  while (result.values.length < 2) result.values.push(await program(pay, name).catch(String));
  results[name] = result;
}
console.log(JSON.stringify(results));
await redis.quit();
