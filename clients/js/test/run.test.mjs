import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { runInNewContext } from 'node:vm';
import * as hapax from '@hapaxkv/client';
import { MemoryStore } from '@hapaxkv/client/testing';
import { Redis as Redis5 } from 'ioredis5';
import { Library } from '../dist/library.js';
import {
  endLease,
  eventually,
  gate,
  host,
  lacksKeyPrefix,
  libraries,
  newKey,
  patient,
  start,
  startProxy,
  startServer,
  steer,
  timeOutWhenCut,
  waiting,
} from './kit.mjs';

const { Client } = hapax;
const server = await startServer();
after(server.stop);
const never = () => assert.fail('the function ran again');
const fail = () => Promise.reject(new Error('declined'));
const modes = ['hold', 'lease', 'strict'];

const variants = {
  ...libraries,
  'ioredis with auto pipelining': (t, port, options) =>
    libraries.ioredis(t, port, { ...options, enableAutoPipelining: true }),
  'node-redis in RESP2': (t, port, options) => libraries['node-redis'](t, port, { ...options, RESP: 2 }),
  'ioredis 5'(t, port, options) {
    const redis = new Redis5(port, host, options);
    t.after(() => redis.disconnect());
    return redis;
  },
};

for (const [name, connect] of Object.entries(variants)) {
  test(`${name}: commands are binary-safe and obey keyPrefix`, async (t) => {
    const keyPrefix = lacksKeyPrefix && name.startsWith('node-redis') ? '' : `${newKey()}:`;
    if (keyPrefix === '') for (const key of await server.db.keysBuffer('*')) await server.db.call('DELEX', key);
    const client = new Client(await connect(t, server.port, { keyPrefix }), patient);
    const result = Buffer.from([0xff, 0, 0x80]);

    const { owner } = await client.idemBegin('i', 'f', 60_000);
    assert.deepEqual(await client.idemBegin('i', 'f', 60_000), { state: 'pending' });
    assert.equal(await client.idemComplete('i', 'f', 'another', result), false);
    assert.equal(await client.idemComplete('i', 'f', owner, result), true);
    assert.deepEqual(await client.idemBegin('i', 'f', 60_000), { state: 'completed', result });
    assert.equal((await client.idemInfo('i')).result_bytes, 3);

    await client.dedupAbandon('d', (await client.dedupClaim('d', 60_000)).token);
    const { token, fence } = await client.dedupClaim('d', 60_000, { label: 'é' });
    assert.equal((await client.dedupClaim('d', 60_000)).state, 'inflight');
    assert.deepEqual(
      [await client.dedupRenew('d', token, 60_000), await client.dedupRenew('d', 'x', 60_000)],
      [true, false],
    );
    assert.equal(await client.dedupAccept('d', token, result), true);
    assert.deepEqual(await client.dedupClaim('d', 60_000), { state: 'duplicate', result });
    const info = await client.dedupInfo('d');
    assert.deepEqual(
      [info.state, info.fence, info.label, await client.dedupInfo('none')],
      ['accepted', fence, 'é', null],
    );

    const retainMs = 400 * 86_400_000;
    await client.dedupAccept('long', (await client.dedupClaim('long', 60_000)).token, undefined, { retainMs });
    assert.ok((await client.dedupInfo('long')).ttl_ms > retainMs - 86_400_000);

    assert.deepEqual([await client.once('o', 60_000), await client.once('o', 60_000)], [true, false]);
    assert.deepEqual(await client.limit('l', 10, 600_000), {
      allowed: true,
      remaining: 9,
      retryAfterMs: 0,
      resetMs: 60_000,
    });
    for (let i = 0; i < 2; i++) assert.equal(await client.idemRun('r1', 60_000, ['INCRBY', 'n', 5]), 5);
    await client.idemRun('r2', 60_000, ['MSET', 'a', 'b', 'b', 'a']);
    assert.equal(await client.idemRun('r3', 60_000, ['PUBLISH', 'channel', 'text']), 0);
    await assert.rejects(client.idemRun('r1', 60_000, ['INCRBY', 'n', 6]), { name: 'ServerError', code: 'CONFLICT' });
    await assert.rejects(client.idemBegin('x', { amount: 5 }, 60_000), TypeError);
    await client.run('k', () => 1);

    assert.deepEqual(await server.db.mget(`${keyPrefix}a`, `${keyPrefix}b`), ['b', 'a']);
    const keys = (await server.db.keys(`${keyPrefix}*`)).map((key) => key.slice(keyPrefix.length));
    assert.equal(keys.sort().join(' '), 'a b d hapax:k i l long n o r1 r2 r3');

    for (const key of ['[a]*:é', 'ab:1']) await client.run(key, (op) => op.outcomeUnknown());
    await eventually(async () => {
      const unknown = [];
      for await (const key of client.runner.store.unknownKeys('hapax:[a]*:', 60_000)) unknown.push(key);
      assert.deepEqual(unknown, ['hapax:[a]*:é']);
    });
  });
}

describe('run', { concurrency: true }, () => {
  const connect = (t, settings, port = server.port) =>
    new Client(libraries.ioredis(t, port), { ...patient, ...settings });

  for (const mode of modes) {
    test(`${mode}: two round trips, and one for a replay of the same value`, async (t) => {
      const proxy = await startProxy(t, server.port);
      // Without a duplicate, a slow reply does not lead to a second copy of the command.
      const [client, key] = [
        new Client(Object.assign(libraries.ioredis(t, proxy.port), { duplicate: undefined }), { ...patient, mode }),
        newKey(),
      ];
      const value = { at: '1970-01-01T00:00:00.000Z', to: 'Zoë' };
      const first = await client.run(key, () => ({ at: new Date(0), to: 'Zoë', gone: undefined }), {
        fingerprint: { a: 1, b: 2 },
      });
      assert.deepEqual(first, { value, replayed: false });
      assert.deepEqual(await client.run(key, never, { fingerprint: { b: 2, a: 1 } }), { value, replayed: true });
      assert.deepEqual(
        proxy.sent.filter((word) => word !== 'INFO'),
        mode === 'strict' ? ['BEGIN', 'COMPLETE', 'BEGIN'] : ['CLAIM', 'ACCEPT', 'CLAIM'],
      );
      await assert.rejects(client.run(key, never, { fingerprint: { a: 1, b: 3 } }), hapax.KeyReusedError);
    });

    test(`${mode}: of many callers one runs, and the others can wait`, async (t) => {
      const [clients, key, started, done] = [[connect(t, { mode }), connect(t, { mode })], newKey(), gate(), gate()];
      let runs = 0;
      const fn = () => (started.open(), runs++, done);
      const calls = Array.from({ length: 10 }, (_, i) => clients[i % 2].run(key, fn, { waitMs: 60_000 }));
      await started;
      await assert.rejects(connect(t, { mode }).run(key, never), hapax.InProgressError);
      done.open('paid');
      assert.deepEqual([(await Promise.all(calls)).map((got) => got.value), runs], [Array(10).fill('paid'), 1]);
    });

    test(`${mode}: a function that throws, or has done nothing`, async (t) => {
      const client = connect(t, { ...waiting, mode });
      const next = (key) =>
        client
          .run(key, () => 'ran')
          .then(
            (got) => got.value,
            (error) => error.name,
          );
      const [threw, released, nothing] = [newKey(), newKey(), newKey()];
      await assert.rejects(client.run(threw, fail), /declined/);
      assert.equal(
        await next(threw),
        { hold: 'OutcomeUnknownError', lease: 'ran', strict: 'NotReplayableError' }[mode],
      );
      assert.equal((await client.run(released, (op) => (op.release(), 'busy'))).value, 'busy');
      await assert.rejects(
        client.run(nothing, () => Promise.reject(new hapax.NothingDoneError('busy'))),
        /busy/,
      );
      for (const key of [released, nothing])
        assert.equal(await next(key), mode === 'strict' ? 'NotReplayableError' : 'ran');
    });

    test(`${mode}: a value that cannot be stored does not run again`, async (t) => {
      const client = connect(t, { mode });
      for (const value of [5n, 'x'.repeat(4 << 20), { prices: new Map([['a', 1]]) }]) {
        const key = newKey();
        await assert.rejects(
          client.run(key, () => value),
          { message: /ran, but its value cannot be stored/, value },
        );
        await assert.rejects(client.run(key, never), hapax.NotReplayableError);
      }
    });

    test(`${mode}: a value is stored although its record has gone`, async (t) => {
      const [client, key] = [connect(t, { mode }), newKey()];
      await client.run(key, () => server.db.call('DELEX', `hapax:${key}`));
      assert.deepEqual(await client.run(key, never), { value: 1, replayed: true });
    });

    test(`${mode}: SIGKILL of the worker`, async (t) => {
      const [client, key] = [connect(t, { mode }), newKey()];
      const worker = start(process.execPath, [
        '-e',
        `
        const client = new (require('@hapaxkv/client').Client)(new (require('ioredis'))('${server.url}'), ${JSON.stringify(patient)});
        client.run('${key}', (op) => new Promise(() => console.log('fence', op.fence)), { mode: '${mode}' })`,
      ]);
      const [, fence] = await worker.says(/fence (\d+)\n/);
      worker.kill();
      if (mode !== 'strict') await endLease(server.db, `hapax:${key}`);
      const next = client.run(key, (op) => op.fence, { waitMs: mode === 'strict' ? 0 : 60_000 });
      if (mode === 'lease') assert.ok((await next).value > Number(fence));
      else await assert.rejects(next, mode === 'hold' ? hapax.OutcomeUnknownError : hapax.InProgressError);
    });
  }

  test('after nothing was done, another fingerprint runs', async (t) => {
    for (const mode of ['hold', 'lease']) {
      for (const client of [connect(t, { mode }), new MemoryStore().client({ mode })]) {
        const [declined, failed] = [newKey(), newKey()];
        await assert.rejects(client.run(declined, fail, { fingerprint: 'visa', nothingDoneOn: [Error] }), /declined/);
        await assert.rejects(client.run(failed, fail, { fingerprint: 'visa' }), /declined/);
        await assert.rejects(client.run(failed, never, { fingerprint: 'amex' }), hapax.KeyReusedError);
        assert.equal((await client.run(declined, () => 'paid', { fingerprint: 'amex' })).value, 'paid');
      }
    }
  });

  test('a record of another mode is named as such', async (t) => {
    for (const [before, after] of [
      ['hold', 'strict'],
      ['strict', 'hold'],
    ]) {
      const key = newKey();
      await connect(t).run(key, () => 1, { mode: before });
      await assert.rejects(connect(t).run(key, never, { mode: after }), { code: 'BADRECORD', message: /another mode/ });
    }
  });

  test('a value is refused if JSON would lose a part of it', async (t) => {
    const client = connect(t);
    class Account {
      #cents = 5;
      get cents() {
        return this.#cents;
      }
    }
    const lossy = [
      new Set([1]),
      Object.assign(new Map([[1, 2]]), { name: 'a' }),
      runInNewContext('new Map([[1, 2]])'),
      new Error('declined'),
      /a/,
      new Uint8Array(1),
      new ArrayBuffer(1),
      Promise.resolve(),
      NaN,
      -Infinity,
      new Date(NaN),
      Symbol('a'),
      new Headers({ a: 'b' }),
      new URLSearchParams('a=b'),
      new Response('a'),
      new Blob(['a']),
      [1].values(),
      new Account(),
      [never],
      { toJSON: () => new Map([[1, 2]]) },
    ];
    for (const part of lossy)
      await assert.rejects(
        client.run(newKey(), () => ({ part })),
        { name: 'NotReplayableError', message: /JSON cannot hold/ },
      );
    await assert.rejects(
      client.run(newKey(), (op) => (op.release(), new Set([1]))),
      /cannot hold an instance of Set/,
    );

    class Receipt {
      cents = 5;
      print = () => {};
      total() {}
    }
    const whole = [
      new Date(0),
      new URL('http://a/'),
      Buffer.from('a'),
      new Receipt(),
      new (class Done {})(),
      Object.create(null),
      runInNewContext('({})'),
      { a: undefined },
      [undefined],
      Object(5),
      Object.assign(new Map(), { toJSON: () => [] }),
    ];
    assert.deepEqual((await client.run(newKey(), () => whole)).value, JSON.parse(JSON.stringify(whole)));
  });

  test('drain waits for an operation from its call to its stored result', async (t) => {
    const [client, key, done] = [connect(t), newKey(), gate()];
    const call = client.run(key, () => done);
    const drained = client.drain(60_000).then(async (ok) => [ok, (await client.dedupInfo(`hapax:${key}`))?.state]);
    assert.equal(await client.drain(0), false);
    await eventually(async () => (await client.dedupInfo(`hapax:${key}`)) !== null);
    assert.equal(await client.drain(20), false);
    done.open();
    assert.deepEqual([await drained, await client.drain(0)], [[true, 'accepted'], true]);
    await call;
  });

  test('each call gets the redirect of Next.js that the function has thrown', async (t) => {
    const [client, key, digest] = [connect(t), newKey(), 'NEXT_REDIRECT;push;/receipts/7;307;'];
    for (const fn of [() => Promise.reject(Object.assign(new Error('NEXT_REDIRECT'), { digest })), never]) {
      await assert.rejects(client.run(key, fn), { message: 'NEXT_REDIRECT', digest });
    }
  });

  test('the lease is renewed until an operator ends the operation', async (t) => {
    const [client, key] = [connect(t), newKey()];
    const skip = steer(client);
    const call = client.run(key, async ({ signal }) => {
      await endLease(server.db, `hapax:${key}`);
      skip(patient.leaseMs / 3);
      await eventually(async () => (await client.dedupInfo(`hapax:${key}`)).lease_ms > patient.leaseMs / 2);
      assert.equal(signal.aborted, false);
      const info = await server.db.call('DEDUP', `hapax:${key}`, 'INFO', 'WITHTOKENS');
      await server.db.call('DEDUP', `hapax:${key}`, 'ACCEPT', info[info.indexOf('token') + 1], 'RESULT', '"resolved"');
      await eventually(() => (skip(patient.leaseMs / 3), signal.reason instanceof hapax.OwnershipLostError));
      return 'late';
    });
    await assert.rejects(call, hapax.OwnershipLostError);
    assert.equal((await client.run(key, never)).value, 'resolved');
  });

  test("an operator's result counts, although it was stored with the owner's token", async (t) => {
    const key = newKey();
    await assert.rejects(
      connect(t).run(key, async () => {
        const info = await server.db.call('DEDUP', `hapax:${key}`, 'INFO', 'WITHTOKENS');
        await server.db.call(
          'DEDUP',
          `hapax:${key}`,
          'ACCEPT',
          info[info.indexOf('token') + 1],
          'RESULT',
          '"resolved"',
        );
      }),
      hapax.OwnershipLostError,
    );
  });

  test('an owner that is cut off learns that its lease has ended', async (t) => {
    const proxy = await startProxy(t, server.port);
    const client = connect(t, { mode: 'lease' }, proxy.port);
    const skip = steer(client, proxy);
    await client.run(newKey(), async ({ signal }) => {
      proxy.cut();
      skip(patient.leaseMs / 3);
      assert.equal(signal.aborted, false);
      skip((patient.leaseMs * 2) / 3);
      assert.ok(signal.reason instanceof hapax.OwnershipLostError);
      proxy.restore();
    });
  });

  test('a process does not run a key twice at once, although the record has gone', async (t) => {
    const [client, key] = [connect(t), newKey()];
    let waiter;
    await client.run(key, async () => {
      await server.db.call('DELEX', `hapax:${key}`);
      await assert.rejects(client.run(key, never), hapax.InProgressError);
      await assert.rejects(client.run(key, never, { fingerprint: 'other' }), hapax.KeyReusedError);
      waiter = client.run(key, never, waiting);
      return 'paid';
    });
    assert.deepEqual(await waiter, { value: 'paid', replayed: true });
  });

  test('NothingDoneError of an inner operation does not release the outer one', async (t) => {
    const [client, outer, inner] = [connect(t), newKey(), newKey()];
    await assert.rejects(
      client.run(outer, () => client.run(inner, () => Promise.reject(new hapax.NothingDoneError('busy')))),
      /busy/,
    );
    await assert.rejects(client.run(outer, never, waiting), hapax.OutcomeUnknownError);
    assert.equal((await client.run(inner, () => 'ran')).value, 'ran');
  });

  test('ioredis 5 that is closed during an outage ends the retries', async (t) => {
    const proxy = await startProxy(t, server.port);
    const redis = variants['ioredis 5'](t, proxy.port, { retryStrategy: () => 600_000 }).on('error', () => {});
    const client = new Client(redis, patient);
    const call = client.run(newKey(), async () => {
      proxy.cut();
      await eventually(() => redis.status === 'reconnecting');
      redis.disconnect();
    });
    await assert.rejects(call, hapax.NotRecordedError);
    assert.equal(await client.drain(), false);
  });

  test('a server with limits', async (t) => {
    const small = await startServer('--proto-max-bulk-len', '1mb', '--idem-protect', 'yes');
    t.after(small.stop);
    const proxy = await startProxy(t, small.port);
    const client = connect(t, {}, proxy.port);
    await client.run('large', () => 'x'.repeat((1 << 20) - 10));
    await assert.rejects(client.run('large', never), hapax.NotReplayableError);

    const dropped = proxy.drop('BEGIN', 'reply', proxy.cut);
    timeOutWhenCut(client, proxy);
    await assert.rejects(client.run('lost', never, { mode: 'strict' }), hapax.StoreUnavailableError);
    await dropped;
    proxy.restore();
    await client.drain();
    await assert.rejects(client.run('lost', never, { ...waiting, mode: 'strict' }), hapax.NotReplayableError);

    await small.db.config('SET', 'maxmemory', 1);
    await assert.rejects(client.run('new', never), { name: 'StoreUnavailableError', message: /OOM/ });
  });

  test('bad input is refused before anything is sent', async () => {
    const client = new Client({ sendCommand: never });
    const cycle = {};
    cycle.self = cycle;
    const bad = [
      new Map(),
      { a: [new Set([1])] },
      new Date(NaN),
      Object.assign(new Date(), { zone: 'CET' }),
      new (class Order {})(),
      NaN,
      Array(1),
      '\ud800',
      { a: Buffer.alloc(1) },
      never,
      cycle,
    ];
    for (const fingerprint of bad) await assert.rejects(client.run('k', never, { fingerprint }), TypeError);
    for (const key of ['', undefined, 7, '\ud800']) await assert.rejects(client.run(key, never), TypeError);
    for (const fn of [undefined, 'paid', Promise.resolve(), class {}, function* () {}, async function* () {}])
      await assert.rejects(client.run('k', fn), /The operation must be/);
    for (const options of [null, 'lease', 5000, { label: 7 }])
      await assert.rejects(client.run('k', never, options), /must be (an object|text)/);
    await assert.rejects(client.drain('soon'), /timeoutMs/);
    await assert.rejects(client.run('k', never, { mode: 'once' }), /mode is once/);
    await assert.rejects(client.run('k', never, { leaseMs: 0.5 }), /leaseMs is 0.5/);
    await assert.rejects(
      client.run('k', never, { unknownRetentionMs: 1000 }),
      /unknownRetentionMs is 1000, but must be an integer from 86400000/,
    );
    await assert.rejects(client.run('k', never, { reconcileAfterMs: -1 }), /reconcileAfterMs is -1/);
    await assert.rejects(client.run('k', never, { reconcile: 'url' }), /reconcile must be a function/);
    await assert.rejects(client.run('k', never, { reconcile: never, mode: 'lease' }), /reconcile needs hold mode/);
    assert.throws(() => new Client({ sendCommand: never }, { reconcile: never }), /reconcile belongs to/);
    assert.throws(() => new Client(Promise.resolve()), /await it/);
  });
});

describe('a duplicate of a silent connection', { concurrency: true }, () => {
  const user = async (t, ...rules) => {
    const username = newKey();
    await server.db.acl('SETUSER', username, 'on', '>secret', '~*', '+@all', '-client', ...rules);
    return { username, password: 'secret' };
  };

  for (const name of ['ioredis', 'ioredis 5', 'node-redis']) {
    test(`${name}: has the database that was last selected, without CLIENT INFO`, async (t) => {
      const proxy = await startProxy(t, server.port);
      const redis = await variants[name](t, proxy.port, { ...(await user(t)), url: `redis://${host}:${proxy.port}/1` });
      const [client, key] = [
        new Client(
          redis.on('error', () => {}),
          patient,
        ),
        newKey(),
      ];
      await client.run(key, () => 'other database');
      // Database 0 needs no SELECT, so only then could that of the URL come back.
      await redis.select(name === 'node-redis' ? 0 : 3);
      await client.run(key, () => 'paid');
      if (name === 'ioredis 5') {
        // It reconnects, and the new connection is silent.
        proxy.hangNext = true;
        redis.disconnect(true);
        await eventually(() => proxy.hangNext === false);
      } else {
        proxy.hang();
      }
      assert.deepEqual(await client.run(key, never), { value: 'paid', replayed: true });
    });
  }

  test('is not used if it cannot select the database, or if the library does not know the database', async (t) => {
    const cases = await Promise.all(
      ['ioredis', 'node-redis'].map(async (name) => {
        const [proxy, login, key] = [await startProxy(t, server.port), await user(t, '+client'), newKey()];
        const redis = await libraries[name](t, proxy.port, { ...login, keyPrefix: newKey() });
        await (name === 'ioredis' ? redis.select(3) : redis.sendCommand(['SELECT', '3']));
        const client = new Client(redis, patient);
        await client.run(key, () => 'paid');
        await server.db.acl('SETUSER', login.username, '-select');
        return { proxy, client, key };
      }),
    );
    const { mock } = t.mock.method(Library.prototype, 'duplicate');
    await Promise.all(
      cases.map(async ({ proxy, client, key }) => {
        proxy.hang();
        const call = client.run(key, never);
        // When a second duplicate is wanted, the first has had its time.
        await Promise.race([
          call,
          eventually(() => mock.calls.filter((one) => one.this.keyPrefix === client.connection.keyPrefix).length > 1),
        ]);
        proxy.resume();
        assert.deepEqual(await call, { value: 'paid', replayed: true });
      }),
    );
  });
});

describe('a broken connection', { concurrency: true }, () => {
  for (const [name, connect] of Object.entries(libraries)) {
    const setUp = async (t, mode) => {
      const proxy = await startProxy(t, server.port);
      const client = new Client(await connect(t, proxy.port), { ...patient, mode });
      await client.run(newKey(), () => 0);
      return {
        proxy,
        client,
        other: new Client(libraries.ioredis(t, server.port), { ...patient, mode }),
        key: newKey(),
      };
    };

    test(`${name}: a silent connection is left for one to the same database, until it answers or is closed`, async (t) => {
      const proxy = await startProxy(t, server.port);
      const redis = await connect(t, proxy.port);
      const [client, key] = [new Client(redis, patient), newKey()];
      await redis.select(3);
      await client.run(key, () => 'paid');
      for (const end of [proxy.resume, () => (redis.destroy ?? redis.disconnect).call(redis)]) {
        proxy.hang();
        assert.deepEqual(await client.run(key, never), { value: 'paid', replayed: true });
        assert.equal(await client.once(newKey(), 60_000), true);
        end();
        await eventually(() => proxy.connections() <= 1);
      }
    });

    for (const what of ['request', 'reply']) {
      for (const [mode, word] of [
        ['hold', 'CLAIM'],
        ['hold', 'ACCEPT'],
        ['strict', 'BEGIN'],
        ['strict', 'COMPLETE'],
      ]) {
        test(`${name}, ${mode}: the ${what} of ${word} is lost`, async (t) => {
          const { proxy, client, other, key } = await setUp(t, mode);
          let runs = 0;
          const [got] = await Promise.all([client.run(key, () => ++runs), proxy.drop(word, what)]);
          assert.deepEqual(
            [got, await other.run(key, never)],
            [
              { value: 1, replayed: false },
              { value: 1, replayed: true },
            ],
          );
        });
      }

      test(`${name}: the ${what} of ABANDON, RENEW, OWNS or RUN is lost`, async (t) => {
        const { proxy, client, other, key } = await setUp(t, 'hold');
        await Promise.all([client.run(key, (op) => op.release()), proxy.drop('ABANDON', what)]);
        assert.equal((await other.run(key, () => 'ran')).value, 'ran');

        await Promise.all([assert.rejects(client.run(`${key}-failed`, fail), /declined/), proxy.drop('RENEW', what)]);
        await assert.rejects(other.run(`${key}-failed`, never, waiting), hapax.OutcomeUnknownError);

        const dropped = proxy.drop('BEGIN', 'reply').then(() => proxy.drop('OWNS', what));
        assert.equal(
          (await Promise.all([client.run(`${key}-strict`, () => 'ran', { mode: 'strict' }), dropped]))[0].value,
          'ran',
        );

        await Promise.all([client.idemRun(`${key}-call`, 60_000, ['INCR', key]), proxy.drop('RUN', what)]);
        assert.equal(await server.db.get(key), '1');
      });
    }

    for (const mode of ['hold', 'strict']) {
      test(`${name}, ${mode}: a key that was claimed in an outage is freed`, async (t) => {
        const { proxy, client, other, key } = await setUp(t, mode);
        const dropped = proxy.drop(mode === 'strict' ? 'BEGIN' : 'CLAIM', 'reply', proxy.cut);
        timeOutWhenCut(client, proxy);
        await Promise.all([assert.rejects(client.run(key, never), hapax.StoreUnavailableError), dropped]);
        await assert.rejects(other.run(key, never), hapax.InProgressError);
        proxy.restore();
        assert.equal((await other.run(key, () => 'ran', waiting)).value, 'ran');
      });

      test(`${name}, ${mode}: a value waits for the store`, async (t) => {
        const { proxy, client, other, key } = await setUp(t, mode);
        steer(client, proxy);
        await assert.rejects(
          client.run(key, () => (proxy.cut(), 'paid')),
          hapax.NotRecordedError,
        );
        await assert.rejects(client.run(key, never), hapax.InProgressError);
        assert.equal(await client.drain(10), false);
        proxy.restore();
        assert.equal(await client.drain(), true);
        assert.equal((await other.run(key, never)).value, 'paid');
      });
    }
  }
});

test('a blocked event loop is no outage, and a silent store is one', async (t) => {
  for (const connect of Object.values(libraries)) {
    const client = new Client(await connect(t, server.port), patient);
    await client.run(newKey(), () => 0);
    // No timer fires while the loop is blocked. Afterwards the clock is an hour ahead, and each fires once.
    const timers = ['setTimeout', 'setInterval'].map((name) => t.mock.method(globalThis, name));
    const call = client.run(newKey(), () => 'paid');
    const later = performance.now() + 3_600_000;
    const clock = t.mock.method(performance, 'now', () => later);
    for (const { mock } of timers)
      for (const {
        arguments: [fire],
      } of mock.calls)
        fire();
    assert.equal((await call).value, 'paid');
    for (const { mock } of [clock, ...timers]) mock.restore();
  }
  const silent = new Client({ sendCommand: () => new Promise(() => {}) }, { storeTimeoutMs: 20 });
  await assert.rejects(silent.once('k', 1000), hapax.StoreUnavailableError);
});

test('a reply counts although a duplicate was asked meanwhile', async () => {
  const askedAgain = gate();
  const duplicate = {
    on: () => duplicate,
    connect: async () => {},
    destroy() {},
    sendCommand: () => new Promise(askedAgain.open),
  };
  const replies = [askedAgain.then(() => 1)];
  const slow = {
    getMasterNode: true,
    duplicate: () => duplicate,
    sendCommand: (readOnly, [name]) => (name === 'IDEM' && replies.pop()) || new Promise(() => {}),
  };
  assert.equal(await new Client(slow, patient).idemComplete('k', 'f', 'owner', 'paid'), true);
});

test('a MemoryStore answers the commands as the server does', async (t) => {
  async function transcript(client) {
    const [key, hourMs, result] = [newKey(), 3_600_000, Buffer.from([0xff, 0])];
    const [i, d, l] = ['i', 'd', 'l'].map((name) => key + name);
    const got = [];
    const note = async (call) => {
      const reply = await call.catch((error) => error.code);
      // Times, tokens and fences differ.
      const isExact = ([name]) => !/Ms$|_ms$|_at$|token|owner|fence/.test(name);
      got.push(
        reply?.constructor === Object
          ? [Object.keys(reply).sort(), Object.fromEntries(Object.entries(reply).filter(isExact))]
          : reply,
      );
      return reply;
    };
    const { owner } = await note(client.idemBegin(i, 'f', hourMs));
    for (const [fingerprint, by, value] of [
      ['g', owner, result],
      ['f', 'x', result],
      ['f', owner, result],
      ['f', owner, 'another'],
    ]) {
      await note(client.idemComplete(i, fingerprint, by, value));
      await note(client.idemBegin(i, fingerprint, hourMs));
      await note(client.idemInfo(i));
    }
    for (const end of [(token) => client.dedupAbandon(d, token), (token) => client.dedupAccept(d, token, result)]) {
      const { token } = await note(client.dedupClaim(d, hourMs, { fingerprint: 'f', label: 'é', hold: true }));
      for (const by of ['x', token, token]) {
        await note(client.dedupRenew(d, by, hourMs));
        await note(end(by));
        await note(client.dedupInfo(d));
        await note(client.dedupClaim(d, hourMs, { fingerprint: 'g' }));
      }
    }
    await note(client.dedupClaim(d, hourMs));
    for (const cost of [0, 4, 1, 2, 1, 0, -1]) await note(client.limit(l, 3, 100 * hourMs, cost));
    for (const [at, ttlMs] of [
      [key, 0],
      [key, hourMs],
      [key, hourMs],
      [d, hourMs],
    ])
      await note(client.once(at, ttlMs));
    return got;
  }
  assert.deepEqual(
    await transcript(new MemoryStore().client()),
    await transcript(new Client(libraries.ioredis(t, server.port), patient)),
  );
});
