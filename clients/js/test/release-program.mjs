// A user's program: release-program.mjs PORT TEXT. It prints what each call has returned, as JSON.
//
// tools/freeze.sh runs it twice with the package of a release, and releases.test.mjs runs it with today's package
// and the records of the first run. Whatever runs returns TEXT. You may add calls, but do not change or remove one.
import { once } from 'node:events';
import { IdempotencyConfig, makeIdempotent } from '@aws-lambda-powertools/idempotency';
import * as hapax from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import * as forExpress from '@hapaxkv/client/express';
import * as forFastify from '@hapaxkv/client/fastify';
import * as forFetch from '@hapaxkv/client/fetch';
import * as forHono from '@hapaxkv/client/hono';
import { HapaxPersistenceLayer } from '@hapaxkv/client/powertools';
import { Queue, Worker } from 'bullmq';
import express from 'express';
import fastify from 'fastify';
import { Hono } from 'hono';
import Redis from 'ioredis';

const [port, text] = [Number(process.argv[2]), process.argv[3]];
const first = text === 'stored';
const host = '127.0.0.1';
const modes = ['hold', 'lease', 'strict'];
const redis = new Redis(port, host, { maxRetriesPerRequest: null });
const client = new hapax.Client(redis, { storeTimeoutMs: 60_000 });
const answers = Object.fromEntries(
  Object.keys(hapax)
    .filter((name) => /^[A-Z]|Of$/.test(name))
    .map((name) => [`name ${name}`, '']),
);

async function note(question, call) {
  answers[question] = await call().then(
    (value) => (typeof value === 'string' ? value : JSON.stringify(value)),
    (error) => error.name,
  );
}

/** Throws the error in the first run, and otherwise returns the text. */
function work(error) {
  if (error && first) throw error;
  return text;
}

async function askRun(mode) {
  const run = (key, fingerprint, error) => async () => {
    const options = { mode, fingerprint, verbatimKey: key === 'null' }; // hold-null looks like a lost id
    const { value, replayed } = await client.run(`${mode}-${key}`, () => work(error), options);
    return [value, replayed];
  };
  const fingerprints = {
    none: undefined,
    null: null,
    text: 'zoë',
    bytes: Buffer.from([0, 255]),
    json: { b: [1.5, null, 1e21], é: true },
  };
  for (const [kind, fingerprint] of Object.entries(fingerprints)) {
    await note(`run ${mode} ${kind}`, run(kind, fingerprint));
    await note(`run ${mode} ${kind} with another fingerprint`, run(kind, 'other'));
  }
  await note(`run ${mode} that failed`, run('failed', 1, new Error()));
  await note(`run ${mode} that did nothing`, run('nothing', 1, new hapax.NothingDoneError()));
}

async function askBullMQ(name, options, jobs) {
  const queue = new Queue(name, { connection: redis });
  const worker = new Worker(
    name,
    idempotent(client, (job) => work(job.data.fails && new Error()), options),
    { connection: redis },
  );
  for (const [question, [data, jobId]] of Object.entries(jobs)) {
    const ended = new Promise((resolve, reject) =>
      worker.on('completed', (_, value) => resolve(value)).on('failed', (_, error) => reject(error)),
    );
    await Promise.all([
      note(`bullmq ${name} ${question}`, () => ended),
      queue.add('pay', data, { jobId, timestamp: 1e12 }),
    ]);
    worker.removeAllListeners('completed').removeAllListeners('failed');
  }
  await worker.close();
  await queue.obliterate();
  await queue.close();
}

async function askPowertools(mode) {
  const config = new IdempotencyConfig({
    eventKeyJmesPath: 'order',
    payloadValidationJmesPath: 'cents',
    throwOnNoIdempotencyKey: true,
  });
  config.registerLambdaContext({ getRemainingTimeInMillis: () => 60_000 });
  const persistenceStore = new HapaxPersistenceLayer(client, { mode });
  const pay = makeIdempotent(async ({ fails }) => work(fails && new Error()), {
    persistenceStore,
    config,
    keyPrefix: mode,
  });
  await note(`powertools ${mode}`, () => pay({ order: 1, cents: 5 }));
  await note(`powertools ${mode} with another amount`, () => pay({ order: 1, cents: 6 }));
  await note(`powertools ${mode} that failed`, () => pay({ order: 2, cents: 5, fails: true }));
}

const target = '/pay/a%20b?b=1&a=2';

async function sendToExpress(app, options, init, handle) {
  app.use(forExpress.idempotency(client, options), (req, res) => res.status(201).send(handle()));
  const server = app.set('env', 'test').listen(0, host);
  await once(server, 'listening');
  return fetch(`http://${host}:${server.address().port}${target}`, init).finally(() => server.close());
}

/** Each sends one request through the middleware to `handle`. */
const frameworks = {
  fetch: (options, init, handle) =>
    forFetch.idempotency(client, options)(() => new Response(handle(), { status: 201 }))(
      new Request(`http://shop.example${target}`, init),
    ),
  hono: (options, init, handle) =>
    new Hono()
      .use(forHono.idempotency(client, options))
      .post('*', (c) => c.text(handle(), 201))
      .request(target, init),
  express: (...args) => sendToExpress(express(), ...args),
  'express-json': (...args) => sendToExpress(express().use(express.json()), ...args),
  async fastify(options, init, handle) {
    const app = await fastify().register(forFastify.idempotency(client, options));
    app.post('/*', (request, reply) => reply.code(201).send(handle()));
    const { body, statusCode: status } = await app.inject({ ...init, url: target });
    return new Response(body, { status });
  },
};

async function askHTTP(framework, name, options, headers, error) {
  const request = (body) => async () => {
    const init = {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json', 'idempotency-key': `${framework}-${name}`, ...headers },
    };
    const response = await frameworks[framework]({ scope: () => 'zoë', onError() {}, ...options }, init, () =>
      work(error),
    );
    const content = await response.text();
    return response.ok ? `${response.status} ${content}` : String(response.status);
  };
  await note(`${framework} ${name}`, request('{"b": 1.0, "a": "é"}'));
  await note(`${framework} ${name} with another body`, request('{}'));
}

const accounts = { 'stripe-context': 'acct_A', 'stripe-account': 'acct_B' };
for (const mode of modes) await askRun(mode);
await askBullMQ('by-id', {}, { done: [{}, 'job-1'], failed: [{ fails: true }, 'job-2'] });
await askBullMQ(
  'by-key',
  { key: (job) => job.data.order },
  {
    done: [{ order: '1', cents: 5 }],
    'with another amount': [{ order: '1', cents: 6 }],
    failed: [{ order: '2', fails: true }],
  },
);
await askBullMQ(
  'own',
  { key: (job) => job.data.order, fingerprint: (job) => job.data.cents, mode: 'strict' },
  {
    done: [{ order: '1', cents: 5, note: text }],
    'with another amount': [{ order: '1', cents: 6 }],
  },
);
for (const mode of ['hold', 'lease']) await askPowertools(mode);
for (const profile of ['ietf', 'stripe', 'acp']) {
  for (const framework of Object.keys(frameworks)) await askHTTP(framework, profile, { profile }, accounts);
  for (const mode of modes) {
    await askHTTP('fetch', `${mode}-${profile}`, { mode, profile });
    await askHTTP('fetch', `${mode}-${profile}-failed`, { mode, profile }, accounts, new Error());
  }
}
await askHTTP('fetch', 'shared', { scope: 'shared', canonicalJSON: true });
await askHTTP(
  'fetch',
  'route',
  { route: () => 'shop', perRoute: true, fingerprintHeaders: ['version'] },
  { version: '2' },
);
await askHTTP('fetch', 'fingerprint', { fingerprint: () => 'same', prefix: 'shop:', profile: 'acp' });
await client.drain();
redis.disconnect();
console.log(JSON.stringify(answers));
