// The grace period that the owner of an ended lease gets, with a real server. The machine has its scenarios.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Client, happened, InProgressError } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import { Queue, Worker } from 'bullmq';
import { askInTurn, Sweeper } from '../dist/jobs/sweeper.js';
import { optionsOf } from '../dist/settings.js';
import { eventually, fieldOf, host, libraries, newKey, patient, startServer } from './kit.mjs';

// After a stall, the server's own grace period would answer in place of the one under test.
const server = await startServer('--dedup-grace-period', 0);
after(server.stop);
const never = () => assert.fail('the function ran again');
const connect = (t, options) => new Client(libraries.ioredis(t, server.port), { ...patient, ...options });

/** Makes a claim whose lease has ended, and whose owner has not given up. Returns a function that sends its commands. */
async function cutOffOwner(key, mode) {
  const [, token] = await server.db.call('DEDUP', `hapax:${key}`, 'CLAIM', 1, ...(mode === 'hold' ? ['HOLD'] : []));
  await eventually(async () => (await fieldOf(server.db, `hapax:${key}`, 'lease_ms')) === 0);
  return (action, ...args) => server.db.call('DEDUP', `hapax:${key}`, action, token, ...args);
}

function afterSecondLapsed(client, action) {
  const { store } = client.runner;
  const claim = store.claim.bind(store);
  let count = 0;
  store.claim = async (...args) => {
    const answer = await claim(...args);
    if (answer.kind === 'lapsed' && ++count === 2) await action();
    return answer;
  };
}

for (const [name, open] of Object.entries(libraries)) {
  for (const mode of ['hold', 'lease']) {
    test(`${name}, ${mode}: an owner that is back in time keeps its operation`, async (t) => {
      const [key, client] = [newKey(), new Client(await open(t, server.port), { ...patient, mode })];
      const asOwner = await cutOffOwner(key, mode);
      afterSecondLapsed(client, () => asOwner('RENEW', patient.leaseMs));
      await assert.rejects(client.run(key, never), InProgressError);
    });
  }
}

test('one retry takes over from a dead owner, also if its caller has left', async (t) => {
  const [key, { runner, settings }] = [newKey(), connect(t, { mode: 'lease', leaseMs: 1000 })];
  await cutOffOwner(key, 'lease');
  const attempt = await runner.begin(optionsOf(settings, key, `hapax:${key}`, 'f', key), () => true);
  assert.equal(attempt.state, 'owned');
  await attempt.cancel();
});

test('graceMs shortens the grace period, and 0 turns it off', async (t) => {
  const client = connect(t, { graceMs: 3000, mode: 'lease' });
  const { mock } = t.mock.method(client.connection, 'sendRevocable');
  const sentGrace = async (options, key = newKey()) => {
    mock.resetCalls();
    assert.deepEqual(await client.run(key, () => 7, options), { value: 7, replayed: false });
    const words = mock.calls[0].arguments;
    return words.includes('GRACE') ? words[words.indexOf('GRACE') + 1] : undefined;
  };
  assert.equal(await sentGrace(), 3000);
  assert.equal(await sentGrace({ graceMs: 10_000, leaseMs: 8000 }), 8000);
  const key = newKey();
  await cutOffOwner(key, 'lease');
  assert.equal(await sentGrace({ graceMs: 0 }, key), undefined);
  for (const graceMs of [-1, 10_001, 0.5, NaN, '5', false])
    await assert.rejects(client.run(newKey(), never, { graceMs }), /graceMs is .*from 0 to 10000/);
  t.mock.method(process, 'emitWarning', () => {});
  assert.equal(await sentGrace({ traceMs: 5 }), 3000);
});

for (const [where, limits, graceInWorker] of [
  ['its queue', {}],
  ['its worker if deliveries are limited', { maxStartedAttempts: 1 }],
  ['its worker with graceInWorker', {}, true],
]) {
  test(`a job of BullMQ spends the grace period in ${where}`, async (t) => {
    const [name, connection] = [newKey(), { host, port: server.port }];
    const options = { mode: 'lease', key: () => 'k', graceMs: 1500, retryDelayMs: 3_600_000, graceInWorker };
    await cutOffOwner(`bull:${name}:k`, 'lease');
    const processor = idempotent(connect(t), () => 'paid', options);
    const [queue, worker] = [new Queue(name, { connection }), new Worker(name, processor, { connection, ...limits })];
    t.after(() => Promise.all([worker.close(true), queue.close()]));
    const { id } = await queue.add('pay', {});
    await eventually(async () => (await queue.getJob(id)).finishedOn > 0);
    const job = await queue.getJob(id);
    assert.deepEqual(
      [job.returnvalue, job.attemptsStarted > 1],
      ['paid', !limits.maxStartedAttempts && !graceInWorker],
    );
  });
}

for (const [where, want] of [
  ['front', [10, 20, 30]],
  ['back without moveToWait', [20, 30, 10]],
]) {
  test(`during the grace period, a job returns to the ${where}`, async (t) => {
    const [name, connection, prices] = [newKey(), { host, port: server.port }, []];
    await cutOffOwner(`bull:${name}:10`, 'lease');
    const options = { mode: 'lease', key: (job) => job.data, graceMs: 2000, retryDelayMs: 0 };
    const wrapped = idempotent(connect(t), (job) => prices.push(job.data), options);
    const processor = (job, token) =>
      wrapped(where === 'front' ? job : Object.assign(job, { moveToWait: null }), token);
    const queue = new Queue(name, { connection });
    await queue.addBulk([10, 20, 30].map((data) => ({ name: 'price', data })));
    const worker = new Worker(name, processor, { connection });
    t.after(() => Promise.all([worker.close(true), queue.close()]));
    await eventually(() => prices.length === 3);
    assert.deepEqual(prices, want);
  });
}

test('a job passes the grace period also if its wrapper drops the token, as that of NestJS does', async (t) => {
  const [name, connection] = [newKey(), { host, port: server.port }];
  await cutOffOwner(`bull:${name}:k`, 'lease');
  const wrapped = idempotent(connect(t), () => 'paid', { mode: 'lease', key: () => 'k', graceMs: 1000 });
  const [queue, worker] = [new Queue(name, { connection }), new Worker(name, (job) => wrapped(job), { connection })];
  t.after(() => Promise.all([worker.close(true), queue.close()]));
  const { id } = await queue.add('pay', {});
  await eventually(async () => (await queue.getJob(id)).finishedOn > 0);
  const job = await queue.getJob(id);
  assert.deepEqual([job.returnvalue ?? job.failedReason, job.attemptsStarted > 1], ['paid', true]);
});

test('a shutdown ends the wait', async (t) => {
  const [key, client] = [newKey(), connect(t, { mode: 'lease', waitMs: 3_600_000 })];
  await cutOffOwner(key, 'lease');
  let drained;
  afterSecondLapsed(client, () => void (drained = client.drain(60_000)));
  await assert.rejects(client.run(key, never), InProgressError);
  assert.equal(await drained, true);
});

test('nothing runs with a server that is too old', async (t) => {
  const client = connect(t);
  const send = client.connection.sendRevocable.bind(client.connection);
  client.connection.sendRevocable = (...words) => send(...words.map((word) => (word === 'GRACE' ? 'NEWER' : word)));
  await assert.rejects(client.run(newKey(), never), {
    name: 'ServerError',
    message: /too old for this library: upgrade it/,
  });
});

for (const [words, state] of [
  [['RENEW', patient.leaseMs], 'claimed'],
  [['ABANDON'], 'released'],
  [['RENEW', 1], 'unknown'],
  [undefined, 'accepted'],
]) {
  test(`the background reconciler waits for the owner, and leaves the record ${state}`, async (t) => {
    const [key, client] = [
      newKey(),
      connect(t, { leaseMs: 3000, reconcileAfterMs: state === 'unknown' ? 3_600_000 : 0 }),
    ];
    const asOwner = await cutOffOwner(key, 'hold');
    afterSecondLapsed(client, () => words && asOwner(...words));
    const reconciler = { reconcile: t.mock.fn(() => happened('paid')), encode: Buffer.from };
    const options = optionsOf(client.settings, key, `hapax:${key}`, '', key, reconciler);
    await askInTurn(client.runner, options, await client.runner.look(options));
    await eventually(async () => (await fieldOf(server.db, `hapax:${key}`, 'state')) === state);
    assert.equal(reconciler.reconcile.mock.callCount(), words ? 0 : 1);
  });
}

test('32 grace periods of crashed jobs run side by side, and their questions one at a time', async (t) => {
  const [prefix, { runner, settings }] = [newKey(), connect(t)];
  await Promise.all(Array.from({ length: 33 }, (_, n) => cutOffOwner(`${prefix}:${n}`, 'hold')));
  const [running, most, ended] = [0, 0, 0].map(() => ({ waits: 0, questions: 0 }));
  const count = async (kind) => {
    most[kind] = Math.max(most[kind], ++running[kind]);
    await server.db.ping();
    running[kind]--;
    ended[kind]++;
  };
  const visit = async () => ({ waitForOwner: () => count('waits'), ask: () => count('questions') });
  new Sweeper(runner, settings, `hapax:${prefix}:`, visit, () => ended.questions === 33).start();
  await eventually(() => ended.questions === 33);
  assert.deepEqual(most, { waits: 32, questions: 1 });
});
