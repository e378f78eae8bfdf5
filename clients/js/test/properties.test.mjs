// Random values, from fixed seeds: nothing is lost in a fingerprint or a value (E7).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { MemoryStore } from '@hapaxkv/client/testing';
import superjson from 'superjson';
import { runFingerprint } from '../dist/digest.js';

const never = () => assert.fail('this must not run');
const texts = [
  '',
  'a',
  '1',
  '1n',
  'null',
  'é',
  'e\u0301',
  '"',
  '\\',
  ',',
  '":"',
  '😀',
  '\0',
  'json',
  '9007199254740993',
];
// In early Node 26, JSON.parse can mistake an escaped name for an earlier name "\\": nodejs/node#63785.
const confusesNames = ['\\', '"'].some((name) => !(name in JSON.parse(JSON.stringify({ probe: 0, [name]: 0 }))));
const names = confusesNames ? texts.filter((text) => text !== '\\') : texts;
const json = [null, true, false, 0, 1, -1, 0.1, 1e21, 5e-324, 2 ** 53, 2 ** 63, ...texts];
const bigints = [
  0n,
  1n,
  -1n,
  2n ** 53n,
  2n ** 53n + 1n,
  2n ** 63n,
  9223372036854776000n,
  10n ** 21n,
  10n ** 23n,
  10n ** 400n,
];
const dates = [new Date(0), new Date(1), new Date(8.64e15)];

/** The choices are few, so that equal and nearly equal values are frequent. */
function randomValues(seed, count, leaves, containers = []) {
  const pick = (items) => items[Math.floor(((seed = (seed * 48271) % 2147483647) / 2147483647) * items.length)];
  const all = [
    (items) => items.map((item) => item ?? null),
    (items) => Object.fromEntries(items.map((item) => [pick(names), item])),
    ...containers,
  ];
  const value = (depth) =>
    pick([0, 1, 2]) >= depth
      ? pick(leaves)
      : pick(all)(Array.from({ length: pick([0, 1, 1, 2, 3]) }, () => value(depth - 1)));
  return Array.from({ length: count }, () => value(pick([1, 2, 3, 4])));
}

/** Two values are equal if this makes the same of them. It also puts the properties into another order. */
function plain(value) {
  if (value instanceof Date) return value.toJSON();
  if (Number.isInteger(value)) return BigInt(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || !value) return value;
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? 1 : -1)).map(([name, item]) => [name, plain(item)]));
}

test('equal values have one fingerprint, and different values never share one', () => {
  const owners = new Map();
  for (const value of randomValues(1, 5000, [...json, ...bigints, ...dates, undefined, 1e23])) {
    const [fingerprint, text] = [runFingerprint(value), inspect(plain(value), { depth: null })];
    assert.equal(runFingerprint(plain(value)), fingerprint, text);
    assert.equal(owners.get(fingerprint) ?? text, text);
    owners.set(fingerprint, text);
  }
  assert.ok(owners.size > 1000);
});

test('a fingerprint stays the same after a trip through JSON', () => {
  for (const value of randomValues(2, 1000, [...json, ...dates, undefined]))
    assert.equal(runFingerprint(JSON.parse(JSON.stringify({ value }))), runFingerprint({ value }));
});

const collections = [(items) => new Set(items), (items) => new Map(items.entries())];
for (const [name, serializer, values] of [
  ['JSON', undefined, randomValues(3, 300, json)],
  ['superjson', superjson, randomValues(4, 300, [...json, ...bigints, ...dates, NaN, -0, Infinity], collections)],
]) {
  test(`${name}: a value comes back equal and of its own type, in each call`, async () => {
    const client = new MemoryStore().client({ serializer });
    for (const [i, value] of values.entries())
      for (const fn of [() => value, never, never]) assert.deepEqual((await client.run(`k${i}`, fn)).value, value);
  });
}

test('without a serializer, a value that JSON would change is refused', async () => {
  const client = new MemoryStore().client();
  for (const [i, value] of randomValues(5, 300, [...json, 1n, NaN], collections).entries()) {
    const got = await client.run(`k${i}`, () => value).catch((error) => error);
    if (got instanceof Error) assert.equal(got.name, 'NotReplayableError');
    else assert.deepEqual(got.value, value);
  }
});

test('a key that may have lost its id, and an array with names, get a warning', async (t) => {
  const { mock } = t.mock.method(process, 'emitWarning', () => {});
  await new MemoryStore()
    .client()
    .run(`pay:7:${{}.id}`, () => 1, { fingerprint: Object.assign([5], { currency: 'EUR' }) });
  assert.match(mock.calls.map((call) => call.arguments[0]).join(), /"undefined".*named properties/);
});
