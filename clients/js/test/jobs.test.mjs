import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, describe, test } from 'node:test';
import * as powertools from '@aws-lambda-powertools/idempotency';
import { makeHandlerIdempotent } from '@aws-lambda-powertools/idempotency/middleware';
import { Client, didNotHappen, happened, NothingDoneError, ServerError, StoreUnavailableError } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import { HapaxPersistenceLayer } from '@hapaxkv/client/powertools';
import middy from '@middy/core';
import { DelayedError, Queue, RateLimitError, WaitingChildrenError, Worker } from 'bullmq';
import superjson from 'superjson';
import { Machine } from '../dist/machine.js';
import { defaults } from '../dist/settings.js';
import {
  endLease,
  eventually,
  fieldOf,
  gate,
  host,
  libraries,
  newKey,
  patient,
  start,
  startProxy,
  startServer,
  steer,
} from './kit.mjs';

const server = await startServer();
after(server.stop);
const connect = (t) => new Client(libraries.ioredis(t, server.port), patient);

describe('BullMQ', { concurrency: true }, () => {
  const connection = { host, port: server.port };

  function work(t, name, processor, options) {
    const queue = new Queue(name, { connection });
    const worker = new Worker(name, idempotent(connect(t), processor, { retryDelayMs: 50, ...options }), {
      connection,
      concurrency: 4,
      limiter: { max: 1000, duration: 1 },
      stalledInterval: 200,
      maxStalledCount: 100,
    });
    t.after(() => Promise.all([worker.close(true), queue.close()]));
    const ended = async ({ id }) => {
      const job = await eventually(async () => {
        const job = await queue.getJob(id);
        return job.finishedOn > 0 && job;
      });
      return job.returnvalue ?? job.failedReason;
    };
    return { queue, worker, ended };
  }

  test('jobs with one key run once, and waiting uses up no attempt', async (t) => {
    const done = gate();
    let runs = 0;
    const { queue, ended } = work(t, newKey(), async () => (runs++, done), { key: (job) => job.data.order });
    const jobs = [await queue.add('pay', { order: '7', amount: 5 }), await queue.add('pay', { order: '7', amount: 5 })];
    await eventually(async () =>
      (await Promise.all(jobs.map(({ id }) => queue.getJob(id)))).some((job) => job.attemptsStarted > 1),
    );
    done.open('paid');
    assert.deepEqual([await Promise.all(jobs.map(ended)), runs], [['paid', 'paid'], 1]);
    const other = await queue.add('pay', { order: '7', amount: 6 }, { attempts: 5 });
    assert.match(await ended(other), /another fingerprint/);
    assert.equal((await queue.getJob(other.id)).attemptsMade, 1);
  });

  test("with the README's example, a payment that is added again is charged once", async (t) => {
    const [, example] = /bullmq';\n\n([^`]+)```/.exec(readFileSync(new URL('../README.md', import.meta.url), 'utf8'));
    const [charge, queue] = [t.mock.fn(), new Queue('pay', { connection })];
    const names = { Worker, idempotent, client: connect(t), connection, charge, BankBusyError: RangeError };
    const worker = new Function(...Object.keys(names), example.replace('new Worker', 'return $&'))(
      ...Object.values(names),
    );
    t.after(() => Promise.all([worker.close(true), queue.close()]));
    for (let i = 0; i < 2; i++) await queue.add('pay', { orderId: 7, cents: 500 });
    await eventually(async () => (await queue.getCompletedCount()) === 2);
    assert.deepEqual(
      charge.mock.calls.map((call) => call.arguments),
      [['bull:pay:7', 500]],
    );
  });

  test('a job runs again only if nothing was done', async (t) => {
    const runs = { failed: 0, nothing: 0, delayed: 0 };
    const { queue, ended } = work(t, newKey(), async (job, op, token) => {
      if (++runs[job.name] > 1) return 'paid';
      if (job.name === 'delayed') await job.moveToDelayed(Date.now(), token);
      throw new { failed: Error, nothing: NothingDoneError, delayed: DelayedError }[job.name]();
    });
    const [failed, ...others] = await Promise.all(
      Object.keys(runs).map(async (name) => ended(await queue.add(name, {}, { attempts: 3 }))),
    );
    assert.match(failed, /began, but did not end.*nothingDoneOn/);
    assert.deepEqual([others, runs], [['paid', 'paid'], { failed: 1, nothing: 2, delayed: 2 }]);
  });

  test('in hold mode, a job uses its attempts after an error in nothingDoneOn', async (t) => {
    class BankBusy extends RangeError {}
    const runs = { busy: 0, down: 0, timeout: 0, unsure: 0 };
    const processor = ({ name }, op) => {
      if (++runs[name] === 3 && name === 'busy') return 'paid';
      if (name === 'unsure') op.outcomeUnknown();
      throw name === 'timeout' ? new Error(name) : new BankBusy(name);
    };
    const { queue, ended } = work(t, newKey(), processor, { nothingDoneOn: [TypeError, RangeError] });
    const [busy, down, ...unknown] = await Promise.all(
      Object.keys(runs).map(async (name) => ended(await queue.add(name, {}, { attempts: 4 }))),
    );
    for (const reason of unknown) assert.match(reason, /began, but did not end/);
    assert.deepEqual([busy, down, runs], ['paid', 'down', { busy: 3, down: 4, timeout: 1, unsure: 1 }]);
  });

  test('a job never gets the value of one with another name or queue', async (t) => {
    const [first, second] = [newKey(), newKey()].map((name) =>
      work(t, name, (job) => `${name} ${job.name}`, { key: () => '7' }),
    );
    for (const { queue, ended } of [first, second])
      assert.equal(await ended(await queue.add('pay', { amount: 5 })), `${queue.name} pay`);
    assert.match(await first.ended(await first.queue.add('refund', { amount: 5 })), /another fingerprint/);
  });

  test('finds the record of v0.3', async (t) => {
    const { queue, ended } = work(t, newKey(), () => 'again', { key: () => '7' });
    await connect(t).run(`bull:${queue.name}:7`, () => 'paid', { fingerprint: { amount: 5 } });
    assert.equal(await ended(await queue.add('pay', { amount: 5 })), 'paid');
    assert.match(await ended(await queue.add('pay', { amount: 6 })), /another fingerprint/);
  });

  for (const mode of ['hold', 'lease']) {
    test(`${mode}: a job that changes its data takes each step once`, async (t) => {
      const steps = [];
      const children = work(t, newKey(), () => childMayEnd);
      const childMayEnd = gate();
      const { queue, ended } = work(
        t,
        newKey(),
        async (job, op, token) => {
          const { step = 'delay' } = job.data;
          steps.push(step);
          const next = { delay: 'limit', limit: 'nothing', nothing: 'children', children: 'end' }[step];
          if (!next) return 'paid';
          await job.updateData({ ...job.data, step: next });
          if (step === 'delay') await job.moveToDelayed(Date.now(), token);
          if (step === 'limit') await queue.rateLimit(1);
          if (step === 'children') {
            await children.queue.add('child', {}, { parent: { id: job.id, queue: job.queueQualifiedName } });
            await job.moveToWaitingChildren(token);
          }
          throw new {
            delay: DelayedError,
            limit: RateLimitError,
            nothing: NothingDoneError,
            children: WaitingChildrenError,
          }[step]();
        },
        { mode, key: (job) => job.data.order },
      );
      const job = await queue.add('pay', { order: '7' }, { attempts: 2 });
      await eventually(() => job.isWaitingChildren());
      assert.match(await ended(await queue.add('pay', { order: '7', step: 'end' })), /another fingerprint/);
      const duplicate = await queue.add('pay', { order: '7' });
      await eventually(async () => (await queue.getJob(duplicate.id)).attemptsStarted > 1);
      childMayEnd.open();
      assert.deepEqual([await ended(job), await ended(duplicate)], ['paid', 'paid']);
      await job.retry('completed');
      assert.deepEqual([await ended(job), steps], ['paid', ['delay', 'limit', 'nothing', 'children', 'end']]);
    });
  }

  test('a job waits until its reconciler knows', async (t) => {
    const [asked, runs] = [new Set(), { found: 0, lost: 0 }];
    const reconcile = (attempt, { name }) =>
      asked.has(name) ? { found: happened('found'), lost: didNotHappen() }[name] : void asked.add(name);
    const { queue, ended } = work(t, newKey(), ({ name }) => (++runs[name] > 1 ? 'ran' : assert.fail('timeout')), {
      reconcile,
      reconcileAfterMs: 0,
    });
    const values = await Promise.all(
      Object.keys(runs).map(async (name) => ended(await queue.add(name, {}, { attempts: 2 }))),
    );
    assert.deepEqual([values, runs], [['found', 'ran'], { found: 1, lost: 2 }]);
  });

  test('an outage just before the question to the reconciler delays a job, and a missing permission fails it', async (t) => {
    const proxy = await startProxy(t, server.port);
    const client = new Client(libraries.ioredis(t, proxy.port), patient);
    steer(client, proxy);
    const options = { reconcile: () => happened('paid'), reconcileAfterMs: 0 };
    const processor = idempotent(client, () => assert.fail('timeout'), options);
    const job = { id: '1', data: {}, timestamp: 1, queueQualifiedName: newKey(), moveToDelayed: t.mock.fn() };
    await assert.rejects(processor(job), /timeout/);

    const { store } = client.runner;
    const look = store.look.bind(store);
    const { mock } = t.mock.method(store, 'look');
    mock.mockImplementationOnce((...args) => (proxy.cut(), look(...args)));
    await assert.rejects(processor(job), { name: 'DelayedError' });
    assert.equal(job.moveToDelayed.mock.callCount(), 1);
    proxy.restore();

    // A missing permission does not go away. A delayed job would wait until its record expires, and then run again.
    mock.mockImplementationOnce(async () => ({ kind: 'refused', error: new ServerError('NOPERM') }));
    await assert.rejects(processor(job), { name: 'UnrecoverableError' });
    assert.equal(await processor(job), 'paid');
  });

  test('a job does not wait for its reconciler until the outcome is forgotten', async (t) => {
    const { queue, ended } = work(t, newKey(), () => assert.fail('timeout'), {
      reconcile() {},
      retentionMs: 3_600_000,
      unknownRetentionMs: 3_600_000,
      reconcileAfterMs: 1_800_000,
    });
    assert.match(await ended(await queue.add('pay', {}, { attempts: 2 })), /did not end/);
  });

  test('the steps of a job are remembered as long as its outcome is unknown, and no longer', async (t) => {
    const [prefix, known] = [`${newKey()}:`, gate()];
    const processor = async (job) => (await job.updateData({ step: 2 }), assert.fail('timeout'));
    const { queue, ended } = work(t, newKey(), processor, {
      prefix,
      key: () => '7',
      reconcile: () => known,
      reconcileAfterMs: 0,
    });
    const job = await queue.add('pay', {}, { attempts: 2 });
    const days = async () =>
      Math.round((await server.db.pttl((await server.db.keys(`${prefix}steps:*`))[0])) / 86_400_000);
    await eventually(async () => (await queue.getJob(job.id)).attemptsMade === 1);
    assert.equal(await days(), 30);
    known.open(happened('found'));
    assert.equal(await ended(job), 'found');
    await eventually(async () => (await days()) === 1);
  });

  test('if the store cannot say whether a jobId was reused, the job is delayed without advice', async (t) => {
    const client = connect(t);
    const moveToDelayed = t.mock.fn();
    const job = { id: 'a', opts: { jobId: 'a' }, timestamp: 1, queueQualifiedName: newKey(), moveToDelayed };
    const processor = idempotent(client, () => 'paid');
    await processor(job);
    const look = client.runner.look.bind(client.runner);
    client.runner.look = (options) =>
      options.id.endsWith(':a') ? Promise.reject(new StoreUnavailableError('down')) : look(options);
    await assert.rejects(processor(job), { name: 'DelayedError' });
    assert.equal(moveToDelayed.mock.callCount(), 1);
  });

  test('a job with a jobId may change its data, and so may an operator', async (t) => {
    const processor = async (job, op, token) => {
      if (job.data.card === 'amex') return 'paid';
      if (job.data.card) assert.fail('declined');
      await job.updateData({ card: 'amex' });
      await job.moveToDelayed(Date.now(), token);
      throw new DelayedError();
    };
    const { queue, ended } = work(t, newKey(), processor, { mode: 'lease' });
    assert.equal(await ended(await queue.add('pay', {}, { jobId: 'steps' })), 'paid');
    const job = await queue.add('pay', { card: 'visa' }, { jobId: 'edited' });
    assert.equal(await ended(job), 'declined');
    await job.updateData({ card: 'amex' });
    await job.retry();
    assert.equal(await ended(job), 'paid');
  });

  test('in the background, a reconciler is asked only about the jobs of its processor, until its worker closes', async (t) => {
    const [client, queue] = [connect(t), new Queue(newKey(), { connection })];
    const [asked, fails] = [[], () => assert.fail('timeout')];
    const processorOf = (name) =>
      idempotent(client, fails, {
        reconcileAfterMs: 0,
        reconcile: (_, job) => (asked.push(`${name} ${job.name}`), didNotHappen()),
      });
    const processors = { pay: processorOf('pay'), refund: processorOf('refund') };
    const skip = steer(client);
    const { mock } = t.mock.method(client.runner.store, 'unknownKeys');
    const warnings = t.mock.method(process, 'emitWarning', () => {}).mock;
    const worker = new Worker(queue.name, (job, token) => processors[job.name](job, token), { connection });
    t.after(() => Promise.all([worker.close(true), queue.close()]));
    const names = ['pay', 'refund', 'pay', 'refund'];
    for (const [i, name] of names.entries()) await queue.add(name, {}, { jobId: `job-${i}` });
    for (const i of names.keys())
      await eventually(
        async () => (await fieldOf(server.db, `hapax:bull:${queue.name}:job-${i}`, 'state')) === 'released',
      );
    assert.deepEqual([...new Set(asked)].sort(), ['pay pay', 'refund refund']);
    const advice = await eventually(() => warnings.calls.find((call) => /job-0/.test(call.arguments[0])) ?? false);
    assert.match(advice.arguments[0], /did not happen. If it has failed, call job.retry\(\).* Do not add it again/);
    await worker.close();
    const searches = mock.callCount();
    for (let pauses = 0; pauses < 3; pauses++) {
      skip(100);
      await client.dedupInfo(newKey()); // its reply follows that of a search that is under way
    }
    assert.equal(mock.callCount(), searches);
  });

  test("another library's RateLimitError does not free the key", async (t) => {
    const { queue, ended } = work(t, newKey(), () =>
      Promise.reject(Object.assign(new Error('429'), { name: 'RateLimitError' })),
    );
    assert.match(await ended(await queue.add('pay', {}, { attempts: 2 })), /did not end/);
  });

  test('refuses bad arguments before any job', (t) => {
    for (const args of [['processor.js'], [() => 1, { key: 'order' }], [() => 1, { retryDelayMs: NaN }]])
      assert.throws(() => idempotent(connect(t), ...args), /must be/);
  });

  for (const [when, mode, want] of [
    ['during', 'hold', /did not end/],
    ['during', 'lease', /^second$/],
    ['after', 'hold', /^first$/],
  ]) {
    test(`${mode}: SIGKILL ${when} the processor`, async (t) => {
      const name = newKey();
      const killed = start(process.execPath, [
        '-e',
        `
        const { Queue, Worker } = require('bullmq');
        const connection = ${JSON.stringify(connection)};
        const client = new (require('@hapaxkv/client').Client)(new (require('ioredis'))(connection), ${JSON.stringify(patient)});
        const die = () => new Promise(() => (console.log('dying'), process.kill(process.pid, 'SIGKILL')));
        const processor = require('@hapaxkv/client/bullmq').idempotent(client, ${when === 'during' ? 'die' : "() => 'first'"}, { mode: '${mode}' });
        new Worker('${name}', (job, token) => processor(job, token).then(die), { connection, lockDuration: 300, skipStalledCheck: true });
        new Queue('${name}', { connection }).add('pay', {}, { jobId: 'job' });`,
      ]);
      await killed.says(/dying/);
      if (when === 'during') await endLease(server.db, `hapax:bull:${name}:job`);
      assert.match(await work(t, name, () => 'second', { mode }).ended({ id: 'job' }), want);
    });
  }
});

describe('Powertools', { concurrency: true }, () => {
  const config = (options) =>
    new powertools.IdempotencyConfig({ eventKeyJmesPath: 'id', throwOnNoIdempotencyKey: true, ...options });
  const wrap = (client, fn, options, layerOptions) =>
    powertools.makeIdempotent(fn, {
      persistenceStore: new HapaxPersistenceLayer(client, { mode: 'lease', ...layerOptions }),
      keyPrefix: 'pay',
      config: config(options),
    });
  const context = (remainingMs) => ({ getRemainingTimeInMillis: () => remainingMs });

  test('replays, and validates the payload', async (t) => {
    const [id, client] = [newKey(), connect(t)];
    const pay = wrap(client, async () => ({ receipt: newKey() }), {
      payloadValidationJmesPath: 'amount',
      expiresAfterSeconds: 100,
    });
    const first = await pay({ id, amount: 5 });
    assert.deepEqual(await pay({ id, amount: 5 }), first);
    await assert.rejects(pay({ id, amount: 6 }), powertools.IdempotencyValidationError);

    const layer = new HapaxPersistenceLayer(client, { mode: 'lease' });
    layer.configure({ keyPrefix: 'pay', config: config({ payloadValidationJmesPath: 'amount' }) });
    const record = await layer.getRecord({ id, amount: 5 });
    assert.deepEqual(
      [record.getResponse(), (await client.dedupInfo(`hapax:${record.idempotencyKey}`)).retain_ms],
      [first, 100_000],
    );
    await assert.rejects(layer.getRecord({ id: newKey() }), powertools.IdempotencyItemNotFoundError);
    assert.throws(() => layer.configure({ config: config(), keyPrefix: 'other' }), /cannot share/);
  });

  test("uses the client's serializer", async (t) => {
    const client = new Client(libraries.ioredis(t, server.port), { ...patient, serializer: superjson });
    const [id, value] = [newKey(), { cents: 5n, at: new Date(7) }];
    for (const fn of [() => value, assert.fail]) assert.deepEqual(await wrap(client, fn)({ id }), value);
  });

  test('a function may change its event', async (t) => {
    let runs = 0;
    const change = async (event) => {
      event.id += ' changed';
      return ++runs === 1 ? assert.fail('declined') : runs;
    };
    for (const useLocalCache of [false, true]) {
      const [id, pay] = [newKey(), wrap(connect(t), change, { useLocalCache })];
      runs = 0;
      await assert.rejects(pay({ id }), /declined/);
      assert.deepEqual([await pay({ id }), await pay({ id }), await pay({ id: `${id} changed` })], [2, 2, 3]);
    }
  });

  test('two calls cannot share an event object that has changed between them', async (t) => {
    const [event, started, done] = [{ id: newKey() }, gate(), gate()];
    const pay = wrap(connect(t), () => (started.open(), done));
    const first = pay(event);
    await started;
    await assert.rejects(pay(Object.assign(event, { id: newKey() })), ({ cause }) => /Pass a copy/.test(cause.message));
    done.open('paid');
    assert.equal(await first, 'paid');
  });

  test('a call without a Lambda context is no orphan', async (t) => {
    const [id, started, done] = [newKey(), gate(), gate()];
    const first = wrap(connect(t), () => (started.open(), done))({ id });
    await started;
    await assert.rejects(wrap(connect(t), assert.fail)({ id }), powertools.IdempotencyAlreadyInProgressError);
    done.open('paid');
    assert.equal(await first, 'paid');
  });

  test('no invocation spends its time on a grace period for one that Lambda has ended', async (t) => {
    const client = connect(t);
    const { mock } = t.mock.method(client.connection, 'sendRevocable');
    const sendsGrace = async (...lambda) => {
      mock.resetCalls();
      await wrap(client, () => 'paid')({ id: newKey() }, ...lambda);
      return mock.calls.some((call) => call.arguments.includes('GRACE'));
    };
    assert.deepEqual([await sendsGrace(context(3_600_000)), await sendsGrace()], [false, true]);
  });

  test('renewals keep the lease until the deadline, and then for one normal lease', () => {
    const leasesOf = (leaseMs, untilMs) => {
      const machine = new Machine({ ...defaults, leaseMs, minLeaseMs: 30_000 }, 0);
      machine.send(0);
      machine.receive(0, { kind: 'granted' });
      const leases = [];
      for (let now; (now = machine.dueAt) < untilMs; machine.receive(now, { kind: 'ok' })) {
        assert.ok(machine.send(now).limitMs <= machine.renewalMs / 3);
        leases.push([Math.round(now / 1000), Math.round((now + machine.renewalMs) / 1000)]);
      }
      return leases.join(' ');
    };
    assert.equal(leasesOf(300_000, 310_000), '100,300 167,300 211,300 241,300 260,300 274,304 284,314 294,324 304,334');
    assert.equal(leasesOf(3000, 4500), '1,4 2,5 3,6 4,7');
  });

  test('a renewal asks the store for the remaining time', async (t) => {
    const [client, prefix, started, done] = [connect(t), `${newKey()}:`, gate(), gate()];
    const skip = steer(client);
    const { mock } = t.mock.method(client.connection, 'send');
    const pay = wrap(client, () => (started.open(), done), {}, { prefix, leaseMs: 30_000 });
    const paid = pay({ id: newKey() }, context(3_000_000));
    await started;
    skip(1_000_000);
    await eventually(() => mock.calls.some((call) => call.arguments.includes('RENEW')));
    const leaseMs = await fieldOf(server.db, (await server.db.keys(`${prefix}*`))[0], 'lease_ms');
    done.open('paid');
    await paid;
    assert.ok(leaseMs > 1_500_000 && leaseMs <= 2_000_000, `the lease is ${leaseMs} ms`);
  });

  test('a call that Middy refuses does not delete the record of the one that runs', async (t) => {
    const [id, started, done] = [newKey(), gate(), gate()];
    let runs = 0;
    const handler = middy(() => (runs++, started.open(), done), { timeoutEarlyInMillis: 0 }).use(
      makeHandlerIdempotent({
        persistenceStore: new HapaxPersistenceLayer(connect(t), { mode: 'lease' }),
        keyPrefix: 'pay',
        config: config(),
      }),
    );
    const first = handler({ id }, context(patient.leaseMs));
    await started;
    for (let i = 0; i < 2; i++)
      await assert.rejects(handler({ id }, context(patient.leaseMs)), powertools.IdempotencyAlreadyInProgressError);
    done.open('paid');
    assert.deepEqual([await first, await handler({ id }, context(patient.leaseMs)), runs], ['paid', 'paid', 1]);
  });

  for (const end of ['returns', 'throws']) {
    test(`an owner that has timed out and then ${end} leaves the next one's result alone`, async (t) => {
      const [id, started, done, prefix] = [newKey(), gate(), gate(), `${newKey()}:`];
      const late = wrap(
        connect(t),
        async () => (started.open(), await done, end === 'throws' ? assert.fail() : 'late'),
        {},
        { prefix },
      )({ id }, context(patient.leaseMs));
      await started;
      await endLease(server.db, (await server.db.keys(`${prefix}*`))[0]);
      let runs = 0;
      const rivals = Array.from({ length: 4 }, () => wrap(connect(t), async () => `run ${++runs}`, {}, { prefix }));
      assert.deepEqual(
        await Promise.all(rivals.map((rival) => eventually(() => rival({ id })))),
        Array(4).fill('run 1'),
      );
      done.open();
      await assert.rejects(late);
      assert.equal(await rivals[0]({ id }), 'run 1');
    });
  }

  test('after an error, lease mode runs again and hold mode does not', async (t) => {
    for (const mode of ['lease', 'hold']) {
      const id = newKey();
      await assert.rejects(
        wrap(connect(t), () => Promise.reject(new Error('declined')), {}, { mode })({ id }),
        /declined/,
      );
      const next = wrap(connect(t), async () => 'ran', {}, { mode });
      await eventually(async () =>
        assert.equal(
          await next({ id }).catch((error) => error.cause.name),
          mode === 'hold' ? 'OutcomeUnknownError' : 'ran',
        ),
      );
    }
  });

  test('hold mode keeps an unknown outcome for 30 days, and asks its reconciler', async (t) => {
    const [id, prefix, client] = [newKey(), `${newKey()}:`, connect(t)];
    const pay = wrap(
      client,
      () => Promise.reject(new Error('timeout')),
      { expiresAfterSeconds: 7200 },
      { prefix, mode: 'hold', reconcile: () => happened({ paid: 5 }), reconcileAfterMs: 0 },
    );
    await assert.rejects(pay({ id }), /timeout/);
    const retentionMs = async () => (await client.dedupInfo((await server.db.keys(`${prefix}*==`))[0])).retain_ms;
    assert.equal(await retentionMs(), 30 * 86_400_000);
    assert.deepEqual([await eventually(() => pay({ id })), await retentionMs()], [{ paid: 5 }, 7_200_000]);
  });
});
