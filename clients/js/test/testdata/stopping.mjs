// Programs that pay once, and stop while their store is unreachable. This file is also the processor of a sandbox.
import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { Client } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import Redis from 'ioredis';

const { kind, name, storePort, brokerPort, clockFile, drainAtExit, signalExit } = JSON.parse(process.env.STOPPING);
const host = '127.0.0.1';
const file = import.meta.filename;

// The test moves the clock, by a quarter of a second for each byte.
performance.now = () => statSync(clockFile).size * 250;

const redis = new Redis(storePort, host).on('error', () => {});
const patient = { leaseMs: 3_600_000, storeTimeoutMs: 60_000 };

/** Runs the README's example for a shutdown, and returns its client. */
function clientOfReadme() {
  const readme = readFileSync(new URL('../../README.md', import.meta.url), 'utf8');
  const [, example] = /## Shutdown.*?```js\n(.*?)```/s.exec(readme);
  class PatientClient extends Client {
    constructor(redis, options) {
      super(redis, { ...patient, ...options });
    }
  }
  const worker = { close: async () => console.log('the worker is closed') };
  return new Function('Client', 'redis', 'worker', `${example}return client;`)(PatientClient, redis, worker);
}

const loadSignalExit = async () => (await import('signal-exit')).onExit(() => {});

if (signalExit === 'first') await loadSignalExit();
const client = kind === 'the README' ? clientOfReadme() : new Client(redis, { ...patient, drainAtExit });
if (signalExit === 'last') await loadSignalExit();
const http = { scope: () => 'alice', onError() {} };
const pay = () => 'paid';

// The claim has all the time that it needs, and the result goes into the backlog at its first failure.
const { store } = client.runner;
const claim = store.claim.bind(store);
store.claim = (options, call) =>
  claim(options, call).finally(() => {
    options.storeTimeoutMs = 1;
    console.log(`claimed ${options.key} `);
  });

const run = () => client.run(name, pay).catch(() => {});
const post = (url) => fetch(url, { method: 'POST', headers: { 'idempotency-key': name } }).then((res) => res.text());

async function work(processor, options) {
  const { Queue, Worker } = await import('bullmq');
  const connection = { host, port: brokerPort };
  const queue = new Queue(name, { connection });
  const job = await queue.add('pay', {});
  const worker = new Worker(name, processor, { connection, lockDuration: 3_600_000, ...options });
  while (!(await job.isDelayed()));
  return () => worker.close();
}

// A mark would be the first result, in a sandbox of an older BullMQ.
const processor = idempotent(client, pay, { retryDelayMs: 3_600_000 });
export default processor;

/** Each returns what the program does at SIGTERM before it exits, or nothing if it has no listener. */
const programs = {
  BullMQ: () => work(processor),
  'a sandbox of BullMQ': () => work(new URL(import.meta.url)),
  'a thread of BullMQ': () => work(new URL(import.meta.url), { useWorkerThreads: true }),
  async Fastify() {
    const [{ fastify }, { idempotency }] = [await import('fastify'), await import('@hapaxkv/client/fastify')];
    const app = fastify().register(idempotency(client, http)).post('/', pay);
    await post(await app.listen({ host, port: 0 }));
    return () => app.close();
  },
  async NestJS() {
    await import('reflect-metadata');
    const [nest, core] = [await import('@nestjs/common'), await import('@nestjs/core')];
    const { IdempotencyInterceptor } = await import('@hapaxkv/client/nestjs');
    class Shop {
      pay() {
        return pay();
      }
    }
    nest.Post()(Shop.prototype, 'pay', Object.getOwnPropertyDescriptor(Shop.prototype, 'pay'));
    nest.Controller()(Shop);
    class Shops {}
    const providers = [{ provide: core.APP_INTERCEPTOR, useFactory: () => new IdempotencyInterceptor(client, http) }];
    nest.Module({ controllers: [Shop], providers })(Shops);
    const app = await core.NestFactory.create(Shops, { logger: false });
    await app.listen(0, host);
    await post(await app.getUrl());
    return () => app.close();
  },
  async Express() {
    const [{ default: express }, { idempotency }] = [await import('express'), await import('@hapaxkv/client/express')];
    const server = express()
      .post('/', idempotency(client, http), (_, res) => res.send(pay()))
      .listen(0, host);
    await once(server, 'listening');
    await post(`http://${host}:${server.address().port}`);
  },
  'the README': () => run(),
  'a script': () => run(),
  'a script that exits': () => run().then(() => () => {}),
  'a script that closes its Redis client': () => run().then(() => () => (redis.disconnect(), client.drain())),
  async Powertools() {
    const { makeIdempotent } = await import('@aws-lambda-powertools/idempotency');
    const { HapaxPersistenceLayer } = await import('@hapaxkv/client/powertools');
    const handler = makeIdempotent(pay, {
      persistenceStore: new HapaxPersistenceLayer(client, { mode: 'lease' }),
      keyPrefix: 'pay',
    });
    const invocation = handler({ name }, { getRemainingTimeInMillis: () => 3_600_000 });
    // The kill stands for Lambda's freeze, which runs no listener.
    const freeze = (answer) => (console.log(`answered ${answer}`), process.kill(process.pid, 'SIGKILL'));
    void invocation.then(freeze, (error) => freeze(error.cause.name));
    return () => new Promise(() => {});
  },
};

if (process.argv[1] === file) {
  const close = await programs[kind]();
  if (close) process.on('SIGTERM', () => Promise.resolve(close()).then(() => process.exit()));
  console.log('ready to stop');
}
