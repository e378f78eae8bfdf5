// Errors that handlers throw, unusual bodies, and misspelled options.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { Client, happened, NothingDoneError, NotReplayableError } from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import * as forExpress from '@hapaxkv/client/express';
import * as forFastify from '@hapaxkv/client/fastify';
import * as forHono from '@hapaxkv/client/hono';
import { HapaxPersistenceLayer } from '@hapaxkv/client/powertools';
import { serve } from '@hono/node-server';
import express5 from 'express';
import express4 from 'express4';
import fastify from 'fastify';
import { Hono } from 'hono';
import { HTTPException } from 'hono/http-exception';
import createError from 'http-errors';
import Redis from 'ioredis';
import superjson from 'superjson';
import { eventually, host, libraries, newKey, send, startServer, waiting } from './kit.mjs';
import { listening } from './stacks.mjs';

const server = await startServer();
after(server.stop);
const never = () => assert.fail('this must not run');
const connect = (t) => new Client(libraries.ioredis(t, server.port), { ...waiting, reconcileAfterMs: 0 });
const protect = (t, { idempotency }, options) => idempotency(connect(t), { scope: 'shared', ...options });
const failure = (fields) => Object.assign(new Error('the bank'), fields);

// `handle` gets a function that sets the status. Each error handler also passes on the status of an HTTP client's error.
const withExpress = (express) => (t, options, handle) => {
  const app = express()
    .set('env', 'test')
    .use(protect(t, forExpress, options))
    .post('/pay', (req, res, next) => next('route'));
  app.post('/pay', (req, res) => (handle((status) => res.status(status)), res.send('paid')));
  app.use((error, req, res, next) => (error.response ? res.sendStatus(error.response.status) : next(error)));
  return listening(t, app.listen(0, host));
};
const services = {
  'Express 5': withExpress(express5),
  'Express 4': withExpress(express4),
  async Fastify(t, options, handle) {
    const app = fastify({ forceCloseConnections: true }).register(protect(t, forFastify, options));
    app.setErrorHandler((error, request, reply) =>
      error.response ? reply.code(error.response.status).send() : reply.send(error),
    );
    t.after(() => app.close());
    await app
      .post('/pay', async (request, reply) => (handle((status) => reply.code(status)), 'paid'))
      .listen({ port: 0, host });
    return app.server.address().port;
  },
  Hono(t, options, handle) {
    const app = new Hono()
      .use(protect(t, forHono, options))
      .post('/pay', (c) => (handle((status) => c.status(status)), c.text('paid')));
    app.onError((error, c) => c.text('failed', error.status ?? error.statusCode ?? error.response?.status ?? 500));
    return listening(t, serve({ fetch: app.fetch, port: 0, hostname: host }));
  },
};

for (const [name, start] of Object.entries(services)) {
  describe(name, { concurrency: true }, () => {
    /** Returns a function that sends a request whose first run is `first`, and returns the answer to its retry. */
    async function retrier(t, options) {
      let next;
      const port = await start(t, options, (setStatus) => next.shift()?.(setStatus));
      return async (first) => {
        const key = newKey();
        next = [first];
        await send(port, key);
        return Object.assign(await send(port, key), { again: () => send(port, key) });
      };
    }
    const throws = (error) => () => {
      throw error;
    };

    test("a provider's error frees no key in hold mode, whatever its status", async (t) => {
      const [retry, inLease] = [await retrier(t), await retrier(t, { mode: 'lease' })];
      for (const fields of [
        { statusCode: 429 },
        { status: 401 },
        { status: 403, code: 'denied' },
        { response: { status: 429 } },
      ]) {
        assert.equal((await retry(throws(failure(fields)))).problem, 'outcome-unknown', JSON.stringify(fields));
      }
      assert.equal((await inLease(throws(failure({ status: 429 })))).text, 'paid');
      assert.equal(
        (await (await retrier(t, { storeStatus: (status) => status < 300 }))(throws(failure()))).problem,
        'outcome-unknown',
      );
    });

    test('a deliberate refusal frees the key', async (t) => {
      const retry = await retrier(t);
      const ofFastify = Object.assign(new fastify.errorCodes.FST_ERR_VALIDATION('no'), { statusCode: 403 });
      const refusals = [
        createError(401),
        createError(403, { code: 'EBADCSRFTOKEN' }),
        ofFastify,
        new HTTPException(429),
        new NothingDoneError('busy'),
      ].map(throws);
      refusals.push((setStatus) => setStatus(429));
      if (name !== 'Hono')
        refusals.push((setStatus) => {
          setStatus(401);
          throw new Error('log in');
        });
      for (const [i, refusal] of refusals.entries()) {
        const got = await retry(refusal);
        assert.deepEqual([got.status, got.replayed], [200, false], `refusal ${i}`);
      }
    });

    test('after an error, the reconciler is asked', async (t) => {
      const got = await (
        await retrier(t, { reconcile: () => happened({ status: 201, body: 'found' }) })
      )(throws(failure()));
      await eventually(async () => (await got.again()).problem !== 'outcome-unknown');
      assert.equal((await got.again()).text, 'found');
      assert.equal((await (await retrier(t))(throws(failure()))).status, 409);
    });
  });
}

test('behind express.json, valid JSON without a canonical form runs once', async (t) => {
  const port = await listening(
    t,
    express5()
      .use(express5.json(), protect(t, forExpress), (req, res) => res.send(newKey()))
      .listen(0, host),
  );
  const deep = (value) => `${'['.repeat(20_000)}${value}${']'.repeat(20_000)}`;
  for (const [body, other] of [
    ['["hi \\ud83d"]', '["hi \\ud83e"]'],
    ['{"\\ud83d":1}', '{"\\ufffd":1}'],
    ['[1e999]', '[-1e999]'],
    ['[1e999]', '[null]'],
    ['[1e999,[1],2]', '[1e999,[1,2]]'],
    [deep(1), deep('"1"')],
  ]) {
    const key = newKey();
    const [first, again, changed] = [
      await send(port, key, { body }),
      await send(port, key, { body }),
      await send(port, key, { body: other }),
    ];
    assert.deepEqual([first.status, again.text, changed.problem], [200, first.text, 'key-reused'], body.slice(0, 20));
  }
});

test('a misspelled option is refused before the claim, and other unknown properties get a warning', async (t) => {
  const { mock } = t.mock.method(process, 'emitWarning', () => {});
  const [client, key] = [connect(t), newKey()];
  for (const name of [
    'fingerPrint',
    'finger_print',
    'fingreprint',
    'fingerprnt',
    'leaseMS',
    'retention',
    'lable',
    'Mode',
    'mdoe',
    'reconciler',
    'lease',
    'waitSeconds',
    'ttl',
    'ttlMs',
    'serialiser',
    'nothing_done_on',
  ]) {
    await assert.rejects(client.run(key, never, { [name]: 1 }), {
      name: 'TypeError',
      message: new RegExp(`no option ${name}\\. Did you mean`),
    });
  }
  assert.equal(
    (await client.run(key, () => 1, { model: 1, code: 1, node: 1, level: 1, timeout: 1, keyPrefix: 1, scope: 1 }))
      .replayed,
    false,
  );
  await client.run(key, never, { model: 1 });
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[0].split(' ').at(-1)),
    ['model', 'code', 'node', 'level', 'timeout', 'keyPrefix', 'scope'],
  );
  assert.throws(() => forExpress.idempotency(client, { scop: 'shared' }), /Did you mean scope/);
  await assert.rejects(client.dedupClaim(key, 1000, { fingerPrint: 'a' }), /Did you mean fingerprint/);
  assert.throws(() => new Client(server.db, { retentionMS: 1 }), /Did you mean retentionMs/);
  assert.throws(() => protect(t, forExpress, { canonicalJson: true }), /Did you mean canonicalJSON/);
  assert.throws(() => idempotent(client, never, { Key: never }), /Did you mean key/);
  assert.throws(() => new HapaxPersistenceLayer(client, { mode: 'hold', reconcil: never }), /Did you mean reconcile/);
});

test('an unknown option is refused at the start', () => {
  const client = new Client(server.db);
  for (const start of [
    (options) => new Client(server.db, options),
    (options) => forExpress.idempotency(client, { scope: 'shared', ...options }),
    (options) => idempotent(client, never, options),
    (options) => new HapaxPersistenceLayer(client, { mode: 'hold', ...options }),
  ]) {
    assert.throws(() => start({ tenant: 7 }), /TypeError: There is no option tenant here/);
    start({ tenant: undefined });
  }
});

test('a wrong value of an option is refused before the claim', async (t) => {
  for (const options of [
    { storeBody: 'false' },
    { canonicalJSON: 'no' },
    { methods: 'POST' },
    { methods: ['POST, PUT'] },
    { replayHeaders: 'X-Cost' },
    { compareExcept: 'X-Account-Id' },
    { compareExcept: ['Accept'] },
    { key: 'id' },
    { key: never, header: 'Id' },
  ]) {
    assert.throws(
      () => forExpress.idempotency(new Client(server.db), { scope: 'shared', ...options }),
      new RegExp(`TypeError: ${Object.keys(options)[0]} `),
    );
  }
  const client = connect(t);
  for (const options of [
    { serializer: {} },
    { serializer: { stringify: async () => '', parse: never } },
    { nothingDoneOn: Error },
    { nothingDoneOn: [new Error()] },
    { nothingDoneOn: [() => true] },
  ]) {
    const message = new RegExp(`TypeError: ${Object.keys(options)[0]}`);
    await assert.rejects(client.run('k', never, options), message);
    assert.throws(() => idempotent(client, never, options), message);
  }
  assert.throws(() => new Client(server.db, { serializer: 'superjson' }), /serializer.stringify must be a function/);
  assert.throws(() => new Client(server.db, { leaseMs: '5000' }), /leaseMs is '5000'/);
});

test('an unsupported Redis client is refused', async (t) => {
  const nodeRedis = await libraries['node-redis'](t, server.port);
  for (const [redis, reason] of [
    [server.url, /For a URL/],
    [undefined, /MemoryStore/],
    [server.db.pipeline(), /pipeline/],
    [nodeRedis.multi(), /pipeline/],
    [nodeRedis.legacy(), /legacy mode/],
  ]) {
    assert.throws(() => new Client(redis), reason);
  }
});

test('an operation whose result is gone neither runs nor returns a value', async (t) => {
  const [client, prefix] = [connect(t), `${newKey()}:`];
  const job = { id: '1', timestamp: 1, queueQualifiedName: 'bull:q' };
  let work = () => 'paid';
  const port = await listening(
    t,
    express5()
      .use(protect(t, forExpress, { prefix }), (req, res) => res.send(work()))
      .listen(0, host),
  );
  const calls = [() => client.run('k', work, { prefix }), () => idempotent(client, work, { prefix })(job)];
  await Promise.all([send(port, 'k'), ...calls.map((call) => call())]);
  for (const key of await server.db.keys(`${prefix}*`)) await server.db.call('DEDUP', key, 'ERASE');
  work = never;
  for (const call of calls) await assert.rejects(call, { message: /was erased/, retryable: false });
  assert.equal((await send(port, 'k')).problem, 'not-replayable');
});

test("a result above the server's proto-max-bulk-len ends its operation", async (t) => {
  const small = await startServer('--proto-max-bulk-len', '1mb');
  t.after(small.stop);
  for (const library of Object.values(libraries)) {
    const client = new Client(await library(t, small.port), waiting);
    for (const mode of ['hold', 'strict']) {
      const key = newKey();
      await client.run(key, () => 'x'.repeat((1 << 20) + 10), { mode });
      await assert.rejects(client.run(key, never, { mode }), NotReplayableError);
    }
  }
});

describe('the scope', () => {
  /** Sends one request with one key for each caller, and returns each body or problem. */
  async function answers(t, callers) {
    const [key, errors, seen] = [newKey(), [], []];
    let runs = 0;
    const options = { scope: () => callers[seen.length], onError: (error) => errors.push(error.message) };
    const app = express5().use(protect(t, forExpress, options), (req, res) => res.send(`run ${++runs}`));
    const port = await listening(t, app.listen(0, host));
    while (seen.length < callers.length) seen.push(await send(port, key).then((got) => got.problem ?? got.text));
    return { seen, errors };
  }

  test('may be an integer', async (t) => {
    const { seen } = await answers(t, [7, '7', 7n, 8, 2 ** 53, 0, NaN]);
    assert.deepEqual(seen, ['run 1', 'run 1', 'run 1', 'run 2', ...Array(3).fill('unknown-caller')]);
  });

  test('is refused if it has lost its id', async (t) => {
    const callers = ['undefined', 'null', 'NaN', '[object Object]', '[object Promise]', 'undefined:undefined'];
    const { seen, errors } = await answers(t, callers);
    assert.deepEqual(seen, Array(6).fill('unknown-caller'));
    assert.equal(errors.filter((message) => message.includes('Return the id')).length, 6);
  });
});

test('a server that is not Hapax', async (t) => {
  const redis = libraries.ioredis(t, server.port);
  const { sendCommand } = redis;
  redis.sendCommand = function (command, ...rest) {
    if (!/^dedup$/i.test(command.name)) return sendCommand.call(this, command, ...rest);
    command.reject(new Redis.ReplyError("ERR unknown command 'DEDUP'"));
    return command.promise;
  };
  await assert.rejects(new Client(redis, waiting).run(newKey(), never), /Is it a Hapax server/);
});

test('a serializer that empties an object', async (t) => {
  class Money {
    #cents = 5;
    get cents() {
      return this.#cents;
    }
  }
  const run = (value) => connect(t).run(newKey(), () => value, { serializer: superjson });
  for (const value of [new Money(), { parts: [new Money()] }, new Map([['a', new Response('paid')]])])
    await assert.rejects(run(value), { name: 'NotReplayableError', message: /serializer cannot hold an instance of/ });
  const kept = { none: {}, map: new Map(), at: new Date(0) };
  assert.deepEqual((await run(kept)).value, kept);
});
