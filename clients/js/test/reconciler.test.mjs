// Unknown outcomes: how long they are kept, and how a reconciler ends them.
import assert from 'node:assert/strict';
import { hostname } from 'node:os';
import { after, describe, test } from 'node:test';
import { Client, didNotHappen, happened, OutcomeUnknownError } from '@hapaxkv/client';
import { eventually, fieldOf, gate, libraries, newKey, startServer, steer, waiting } from './kit.mjs';

const server = await startServer();
after(server.stop);
const dayMs = 86_400_000;
const never = () => assert.fail('this must not run');
const connect = (t, settings) =>
  new Client(libraries.ioredis(t, server.port), { ...waiting, reconcileAfterMs: 0, ...settings });
const noteOf = async (key, name = 'reconciler') =>
  JSON.parse(await server.db.get(Buffer.from(`hapax:${key}\xff${name}`, 'latin1')));

/** Leaves an operation whose outcome is unknown. */
async function unknown(client, options) {
  const key = newKey();
  const { value: fence } = await client.run(key, (op) => (op.outcomeUnknown(), op.fence), options);
  return { key, fence };
}

/** Waits for the value. In a grace period after a stall, the server applies no verdict. */
const resolved = (client, key, fn, reconcile) => eventually(() => client.run(key, fn, { reconcile }));

test('an attempt says why its outcome is unknown', async (t) => {
  const [client, failed] = [connect(t), newKey()];
  const { key, fence } = await unknown(client);
  await assert.rejects(
    client.run(failed, () => Promise.reject(new RangeError('the card of Ann'))),
    RangeError,
  );
  assert.ok(await client.drain());
  const [declared, error] = [await noteOf(key, 'failure'), await noteOf(failed, 'failure')];
  assert.deepEqual(declared, { at_ms: declared.at_ms, fence, kind: 'declared', detail: '', host: hostname() });
  assert.deepEqual([error.kind, error.detail], ['error', 'RangeError']);
});

describe('a reconciler', { concurrency: true }, () => {
  test('gives the value of an attempt that took effect', async (t) => {
    const client = connect(t);
    const { key, fence } = await unknown(client, { label: 'order 7' });
    const { claimed_at } = await client.dedupInfo(`hapax:${key}`);
    const got = await resolved(client, key, never, ({ id, fence, started, label }) =>
      happened([id, fence, started.getTime(), label]),
    );
    assert.deepEqual(got, { value: [key, fence, claimed_at, 'order 7'], replayed: true });
    const [note, info] = [await noteOf(key), await client.dedupInfo(`hapax:${key}`)];
    assert.deepEqual([note.said, note.fence, info.retain_ms], ['done', fence, dayMs]);
  });

  test('lets an attempt run again that had no effect', async (t) => {
    const client = connect(t);
    const { key, fence } = await unknown(client);
    assert.deepEqual(
      await resolved(
        client,
        key,
        (op) => op.fence > fence,
        async () => didNotHappen(),
      ),
      { value: true, replayed: false },
    );
    assert.equal((await noteOf(key)).said, 'nothing-done');
  });

  test('frees no key without a clear verdict', async (t) => {
    const client = connect(t);
    const { key } = await unknown(client);
    for (const answer of [
      undefined,
      null,
      false,
      true,
      'nothing-done',
      { happened: false },
      didNotHappen,
      happened(new Map([[1, 2]])),
    ]) {
      await assert.rejects(client.run(key, never, { reconcile: () => answer }), OutcomeUnknownError);
    }
    const cause = new Error('the ledger is down');
    await eventually(() =>
      assert.rejects(client.run(key, never, { reconcile: () => Promise.reject(cause) }), {
        name: 'OutcomeUnknownError',
        cause,
      }),
    );
    const note = await noteOf(key);
    assert.deepEqual([note.said, note.detail], ['unsure', 'the ledger is down']);
  });

  test('is asked by one attempt of a process at a time', async (t) => {
    const client = connect(t);
    const [{ key }, asked, answer] = [await unknown(client), gate(), gate()];
    await assert.rejects(client.run(key, never), OutcomeUnknownError);
    const reconcile = t.mock.fn(() => (asked.open(), answer));
    const burst = [1, 2, 3].map(() => resolved(client, key, never, reconcile));
    await asked;
    await assert.rejects(client.run(key, never, { reconcile: never, waitMs: 0 }), { name: 'InProgressError' });
    assert.equal(reconcile.mock.callCount(), 1);
    answer.open(happened('paid'));
    assert.deepEqual(
      (await Promise.all(burst)).map(({ value }) => value),
      ['paid', 'paid', 'paid'],
    );
  });

  test('has 30 seconds', async (t) => {
    const client = connect(t);
    const [{ key }, skip] = [await unknown(client), steer(client)];
    const reconcile = ({ signal }) =>
      new Promise((resolve) => {
        signal.addEventListener('abort', () => resolve(didNotHappen()));
        setImmediate(skip, 30_000);
      });
    await eventually(() =>
      assert.rejects(client.run(key, never, { reconcile }), (error) =>
        /not answered within 30000 ms/.test(error.cause.message),
      ),
    );
  });

  test('is not asked before reconcileAfterMs', async (t) => {
    const client = connect(t, { reconcileAfterMs: dayMs });
    await assert.rejects(
      client.run((await unknown(client)).key, never, { reconcile: didNotHappen }),
      OutcomeUnknownError,
    );
  });

  test('does not free the key of an owner that has come back meanwhile', async (t) => {
    const client = connect(t);
    const { key } = await unknown(client);
    let wasAsked = false;
    const reconcile = async () => {
      const info = await server.db.call('DEDUP', `hapax:${key}`, 'INFO', 'WITHTOKENS');
      await server.db.call('DEDUP', `hapax:${key}`, 'RENEW', info[info.indexOf('token') + 1], dayMs);
      wasAsked = true;
      return didNotHappen();
    };
    await eventually(
      async () => (await client.run(key, () => 'ran', { reconcile, waitMs: 0 }).catch(() => {}), wasAsked),
    );
    assert.equal((await client.dedupInfo(`hapax:${key}`)).state, 'claimed');
  });
});

test('an unknown outcome is kept for 30 days, unless unknownRetentionMs is set', async (t) => {
  for (const [settings, options, unknownDays, doneDays] of [
    [{}, {}, 30, 1],
    [{}, { retentionMs: 30 * dayMs }, 30, 30],
    [{}, { retentionMs: 2 * dayMs, unknownRetentionMs: 0 }, 2, 2],
    [{ unknownRetentionMs: 2 * dayMs }, { retentionMs: 9 * dayMs }, 9, 9],
    [{ retentionMs: 2 * dayMs }, {}, 30, 2],
    [{}, { retentionMs: 2 * dayMs }, 30, 2],
    [{ retentionMs: 3 * dayMs }, { retentionMs: 2 * dayMs }, 30, 2],
    [{ retentionMs: 2 * dayMs }, { unknownRetentionMs: 9 * dayMs }, 9, 2],
    [{ unknownRetentionMs: 9 * dayMs }, { retentionMs: 2 * dayMs }, 9, 2],
  ]) {
    const [client, done, released] = [connect(t, settings), newKey(), newKey()];
    await client.run(done, () => 0, options);
    await client.run(released, (op) => op.release(), options);
    const days = async (key) => (await fieldOf(server.db, `hapax:${key}`, 'retain_ms')) / dayMs;
    assert.deepEqual(
      [await days((await unknown(client, options)).key), await days(done), await days(released)],
      [unknownDays, doneDays, doneDays],
    );
  }
});
