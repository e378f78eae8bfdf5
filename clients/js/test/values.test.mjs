// Serializers, the data of errors, and options of the middleware that decide what is stored.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  happened,
  HapaxError,
  KeyReusedError,
  NothingDoneError,
  NotReplayableError,
  ServerError,
} from '@hapaxkv/client';
import { idempotent } from '@hapaxkv/client/bullmq';
import { idempotency } from '@hapaxkv/client/fetch';
import { MemoryStore } from '@hapaxkv/client/testing';
import superjson from 'superjson';
import { decodeValue } from '../dist/value.js';
import { patient } from './kit.mjs';

const never = () => assert.fail('this must not run');
const rich = { cents: 500n, paidAt: new Date(7), tags: new Map([['a', new Set([NaN])]]), note: undefined };
const job = {
  id: '1',
  name: 'pay',
  data: { order: '7' },
  timestamp: 1,
  queueQualifiedName: 'bull:q',
  async moveToDelayed() {},
};
const storedAt = async (client, key) => String((await client.dedupClaim(`hapax:${key}`, 1000)).result);

test('with a serializer, the first call, a retry and a verdict have equal values', async () => {
  const store = new MemoryStore();
  const client = store.client({ serializer: superjson, reconcileAfterMs: 0 });
  for (const [i, value] of [rich, undefined, 'é', { json: 1 }].entries()) {
    assert.deepEqual(await client.run(`k${i}`, () => value), { value, replayed: false });
    assert.deepEqual(await store.client().run(`k${i}`, never, { serializer: superjson }), { value, replayed: true });
  }
  for (const processor of [() => rich, never]) assert.deepEqual(await idempotent(client, processor)(job), rich);
  await assert.rejects(client.run('unknown', never));
  assert.deepEqual((await client.run('unknown', never, { reconcile: () => happened(rich) })).value, rich);
});

test('adding or removing a serializer gives no call a wrong value', async () => {
  const store = new MemoryStore();
  const [plain, newer] = [store.client(), store.client({ serializer: superjson })];
  for (const [i, value] of [{ cents: 5 }, { json: 1 }].entries()) {
    await plain.run(`k${i}`, () => value);
    assert.deepEqual((await newer.run(`k${i}`, never)).value, value);
  }
  await newer.run('rich', () => rich);
  await assert.rejects(plain.run('rich', never), { name: 'NotReplayableError', message: /stored with a serializer/ });
  await assert.rejects(
    plain.run('rich', never, { serializer: { stringify: never, parse: never } }),
    NotReplayableError,
  );
});

test('plain JSON keeps its bytes, also with a serializer that leaves it as it is', async () => {
  const serializer = {
    stringify: (value) =>
      JSON.stringify(value, (_, item) => (typeof item === 'bigint' ? { $bigint: String(item) } : item)),
    parse: (text) => JSON.parse(text, (_, item) => (item?.$bigint ? BigInt(item.$bigint) : item)),
  };
  const client = new MemoryStore().client({ serializer });
  await client.run('plain', () => ({ b: 1, a: ['é'] }));
  assert.equal(await storedAt(client, 'plain'), '{"b":1,"a":["é"]}');
  for (const fn of [() => [5n], never]) assert.deepEqual((await client.run('big', fn)).value, [5n]);
  for (const fn of [() => {}, never]) assert.equal((await client.run('nothing', fn)).value, null);
});

test('a value that the serializer cannot store never runs again', async () => {
  const client = new MemoryStore().client({ mode: 'lease' });
  const nothingDone = () => {
    throw new NothingDoneError();
  };
  const broken = [
    { stringify: nothingDone },
    { parse: nothingDone },
    ...[5, '"\ud800"', `"${'x'.repeat(4 << 20)}"`].map((text) => ({ stringify: () => text })),
  ];
  for (const [i, methods] of broken.entries()) {
    const options = {
      serializer: { stringify: JSON.stringify, parse: JSON.parse, ...methods },
      nothingDoneOn: [Error],
    };
    await assert.rejects(
      client.run(`k${i}`, () => 'paid', options),
      { name: 'NotReplayableError', value: 'paid' },
    );
    await assert.rejects(client.run(`k${i}`, never, options), NotReplayableError);
  }
});

test('errors have the key, the id, and whether a retry can help', async () => {
  const store = new MemoryStore();
  const client = store.client(patient);
  const check = (call, name, retryable, key = 'k', operationId = key) =>
    assert.rejects(
      call,
      (error) => error instanceof HapaxError && !assert.deepEqual({ ...error }, { name, key, operationId, retryable }),
    );
  await check(
    client.run('k', () => Promise.reject(new NothingDoneError())),
    'NothingDoneError',
    true,
  );
  await client.run('used', () => 1);
  await check(
    client.run('outer', () => client.run('used', never, { fingerprint: 1 })),
    'KeyReusedError',
    false,
    'used',
  );
  store.makeNextOutcomeUnknown();
  await check(
    client.run('k', () => check(client.run('k', never), 'InProgressError', true)),
    'NotRecordedError',
    true,
  );
  await check(client.run('k', never), 'OutcomeUnknownError', false);
  await check(client.run('k', never, { reconcile() {} }), 'OutcomeUnknownError', true);
  await check(client.run('k', never, { mode: 'strict' }), 'ServerError', false);
  await check(
    client.run('map', () => new Map()),
    'NotReplayableError',
    false,
    'map',
  );
  assert.equal(new ServerError('OOM full').retryable, true);

  const key = ({ data }) => data.order;
  await idempotent(client, () => 1, { key })(job);
  const failed = await idempotent(client, never, { key })({ ...job, id: '2', name: 'refund' }).catch((error) => error);
  assert.ok(failed.cause instanceof KeyReusedError);
  assert.deepEqual({ ...failed }, { name: 'UnrecoverableError', key: '7', operationId: 'bull:q:7', retryable: false });

  store.sendCommand = () => Promise.reject(new Error('OOM full'));
  await check(client.run('new', never), 'StoreUnavailableError', true, 'new');
  let reported;
  await post(idempotency(client, { scope: 'shared', onError: (error) => (reported = error) })(never));
  assert.deepEqual([reported.key, reported.operationId.length], ['k', 64]);
});

const post = (handler, path = '/pay', body) =>
  handler(new Request(`http://shop${path}`, { method: 'POST', body, headers: { 'idempotency-key': 'k' } }));

test('with storeBody false, only the status and the target of a redirect are stored', async (t) => {
  const store = new MemoryStore();
  const { mock } = t.mock.method(store, 'sendCommand');
  const respond = ({ url }) =>
    new Response(
      'secret',
      url.endsWith('/old')
        ? { status: 307, headers: { location: '/pay' } }
        : { status: 201, headers: { location: '/secret' } },
    );
  const protect = idempotency(store.client(), { scope: 'shared', storeBody: false });
  for (const path of ['/old', '/pay']) assert.equal(await (await post(protect(respond), path)).text(), 'secret');
  assert.equal((await post(protect(never), '/old')).headers.get('location'), '/pay');
  const { status, original_status, detail } = await (await post(protect(never))).json();
  assert.deepEqual([status, original_status, /does not store/.test(detail)], [409, 201, true]);
  assert.doesNotMatch(String(mock.calls.map((call) => call.arguments)), /secret/);
});

test('a key from a function names the same operation as in the header, and may be optional', async () => {
  const client = new MemoryStore().client();
  let runs = 0;
  const serve = (options) =>
    idempotency(client, { scope: 'shared', onError() {}, ...options })(
      async (request) => new Response(`${++runs} ${await request.text()}`),
    );
  const key = async (_, body) => JSON.parse(body).id;
  const answer = async (options, body) => (await post(serve(options), '/pay', body)).text();
  for (const options of [{}, { key }]) assert.equal(await answer(options, '{"id":"k"}'), '1 {"id":"k"}');
  for (const text of ['2 {}', '3 {}']) assert.equal(await answer({ key, optional: true }, '{}'), text);
  assert.match(await answer({ key, profile: 'stripe' }, '{}'), /missing_key/);
  for (const body of ['no JSON', '{"id":9007199254740993}', '{"id":["k"]}', '{"id":"\\ud800"}'])
    assert.match(await answer({ key, optional: true }, body), /malformed-key/);
  // The low bytes of these characters are equal.
  for (const id of ['ő', 'ɑ']) assert.match(await answer({ key }, `{"id":"${id}"}`), /^[45] /);
});

test('a number of another language keeps its digits, and one of JavaScript its type', () => {
  for (const [stored, want] of [
    ['9007199254740993', 9007199254740993n],
    ['[-9223372036854775808,{"id":18446744073709551615},null]', [-(2n ** 63n), { id: 2n ** 64n - 1n }, null]],
    ['{"rate":0.12345678901234567891}', { rate: '0.12345678901234567891' }],
    [
      '["\\"1234567890123456789", 1234567890123456789, 1.0, 1e+16]',
      ['"1234567890123456789', 1234567890123456789n, 1, 1e16],
    ],
  ])
    assert.deepEqual(decodeValue(Buffer.from(stored)), want);
  const own = [2 ** 53, 2 ** 63, -1e20, 0.1 + 0.2, Number.MAX_VALUE, Number.MIN_VALUE];
  assert.deepEqual(decodeValue(Buffer.from(JSON.stringify(own))), own);
});

test('the error for a bigint in a value names its place and the ways out', async () => {
  const call = new MemoryStore().client().run('k', () => ({ id: 5n }));
  await assert.rejects(call, /a bigint at "id".*text.*serializer/);
});

test('a long id that another operation has returned can be stored again', async () => {
  const [shop, key] = [new MemoryStore().client(), 'k'];
  const ids = { id: 1234567890123456789n, all: [-9007199254740993n, '1234567890123456789'] };
  assert.deepEqual((await shop.run(key, () => ids)).value, ids);
  assert.deepEqual((await shop.run(key, assert.fail)).value, ids);
});
