// What users test their own code with.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  happened,
  InProgressError,
  NothingDoneError,
  NotRecordedError,
  operationOf,
  OutcomeUnknownError,
  OwnershipLostError,
  StoreUnavailableError,
} from '@hapaxkv/client';
import { MemoryStore, withOperation } from '@hapaxkv/client/testing';

const dayMs = 86_400_000;
const never = () => assert.fail('this must not run');
const counter =
  (runs = 0) =>
  () =>
    ++runs;

/** Fake timers stand still, so a call that needed one would never end. */
function withFakeTimers(name, check) {
  test(name, (t) => {
    t.mock.timers.enable();
    return check(new MemoryStore(), t.mock.timers);
  });
}

withFakeTimers('records expire by advance, and by fake time', async (store, timers) => {
  const [client, count] = [store.client(), counter()];
  for (const [i, move] of [
    (ms) => store.advance(ms),
    (ms) => timers.tick(ms),
    (ms) => timers.setTime(Date.now() + ms),
  ].entries()) {
    assert.deepEqual(await client.run('k', count), { value: i + 1, replayed: false });
    move(dayMs - 1);
    assert.deepEqual(await client.run('k', never), { value: i + 1, replayed: true });
    move(1);
  }
  assert.equal(await client.drain(), true);
  assert.throws(() => store.advance(-1), RangeError);
});

withFakeTimers('a running operation keeps its lease when time jumps, and a wait ends', async (store, timers) => {
  const [client, other] = [store.client({ mode: 'lease' }), store.client({ mode: 'lease' })];
  const { value } = await client.run('k', async ({ signal }) => {
    for (const move of [(ms) => store.advance(ms), (ms) => timers.tick(ms)]) {
      const waiting = client.run('k', never, { waitMs: 5000 });
      move(3_600_000);
      await Promise.all([other.run('k', never), waiting].map((call) => assert.rejects(call, InProgressError)));
    }
    return signal.aborted;
  });
  assert.equal(value, false);
});

withFakeTimers('after a lost reply, an operation runs once, and once() fails', async (store) => {
  for (const mode of ['hold', 'lease', 'strict']) {
    const client = store.client({ mode });
    store.loseNextReply();
    assert.deepEqual(await client.run(mode, () => (store.loseNextReply(), 1)), { value: 1, replayed: false });
    assert.deepEqual(await client.run(mode, never), { value: 1, replayed: true });
  }
  store.loseNextReply();
  await assert.rejects(store.client().once('mail', 1000), StoreUnavailableError);
  assert.equal(await store.client().once('mail', 1000), false);
});

withFakeTimers('after an unknown outcome, the mode decides', async (store) => {
  const client = store.client();
  for (const mode of ['hold', 'lease', 'strict']) {
    store.makeNextOutcomeUnknown();
    await assert.rejects(
      client.run(mode, () => 1, { mode }),
      NotRecordedError,
    );
  }
  await assert.rejects(client.run('thrown', never), /must not run/);
  await assert.rejects(client.run('thrown', never), OutcomeUnknownError);
  assert.equal((await client.run('lease', () => 2, { mode: 'lease' })).value, 2);
  await assert.rejects(client.run('strict', never, { mode: 'strict' }), InProgressError);
  const retry = () => client.run('hold', never, { reconcile: () => happened(3) });
  await assert.rejects(retry(), OutcomeUnknownError);
  store.advance(60_000);
  assert.deepEqual(await retry(), { value: 3, replayed: true });
});

test('withOperation gives each call its own operation, which shows what the code has said', async () => {
  const handler = async (req) => (await null, operationOf(req).id);
  assert.deepEqual(await Promise.all(['a', 'b'].map((id) => withOperation(() => handler({}), { id }))), ['a', 'b']);
  assert.equal(operationOf({}), undefined);
  assert.ok(withOperation((op) => op.signal.reason, { lost: true }) instanceof OwnershipLostError);
  assert.throws(() => withOperation(never, { name: 'a' }), /no option name/);
  for (const [code, released, unknown] of [
    [() => {}, false, false],
    [(op) => op.release(), true, false],
    [(op) => (op.outcomeUnknown(), op.release()), false, true],
    [() => Promise.reject(new NothingDoneError()), true, false],
    [never, false, true],
  ]) {
    let op;
    await (async () => withOperation((given) => code((op = given))))().catch(() => {});
    assert.deepEqual([op.released, op.unknown], [released, unknown], String(code));
  }
});
