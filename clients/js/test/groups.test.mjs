import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Client, StoreUnavailableError } from '@hapaxkv/client';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { keyInSlot, slotOf } from '../dist/slots.js';
import { bin, eventually, exec, freePort, gate, host, libraries, patient, start, tempDir } from './kit.mjs';

/** Hash tags in the first and in the second half of the slots. */
const [low, high] = ['{b}', '{a}'];

/** Starts groups of these sizes, which found a cluster or join the `earlier` nodes. Only the founder has slots. */
async function addGroups(t, sizes, earlier = []) {
  const lists = await Promise.all(sizes.map((length) => Promise.all(Array.from({ length }, freePort))));
  const addresses = (ports) => ports.map((port) => `${host}:${port}`).join();
  const all = [...earlier.map(({ port }) => port), ...lists.flat()];
  const flags = ['--bind', host, '--cluster-enabled', 'yes', '--cluster-join', addresses(all)];
  flags.push('--dedup-grace-period', 0); // or a move would hide the unknown outcomes for a while
  const groups = lists.map((ports) =>
    ports.map((port) => ({
      ...start(`${bin}/server`, ['--port', port, '--dir', tempDir(), '--cluster-nodes', addresses(ports), ...flags]),
      port,
      db: libraries.ioredis(t, port),
    })),
  );
  t.after(() => groups.flat().forEach((node) => node.kill()));
  const ready = new RegExp(`cluster_state:ok.*cluster_known_nodes:${all.length}`, 's');
  for (const node of groups.flat()) await eventually(async () => ready.test(await node.db.cluster('INFO')));
  return groups;
}

function move(slots, [{ port }]) {
  const node = `${host}:${port}`;
  return exec(`${bin}/hapax`, ['cluster', 'move', slots, '--to', node, '--store', `redis+cluster://${node}`, '--yes']);
}

/** A client on each library. */
async function connect(t, nodes) {
  const seeds = nodes.map(({ port }) => ({ host, port }));
  const ioredis = new Cluster(seeds).on('error', () => {});
  const nodeRedis = createCluster({ rootNodes: seeds.map((socket) => ({ socket })) }).on('error', () => {});
  t.after(() => (ioredis.disconnect(), void nodeRedis.destroy()));
  return [ioredis, await nodeRedis.connect()].map((redis) => new Client(redis, patient));
}

async function leaveUnknown(client, keys) {
  for (const key of keys) await client.dedupClaim(key, 1, { hold: true });
  for (const key of keys) await eventually(async () => (await client.dedupInfo(key)).state === 'unknown');
}

async function search(client, prefix, limitMs = patient.storeTimeoutMs, found = new Set()) {
  for await (const key of client.runner.store.unknownKeys(prefix, limitMs)) found.add(key);
  return found;
}

describe('two groups', { concurrency: true }, () => {
  test('operations run once while a group joins and slots move', async (t) => {
    const [first, spare] = await addGroups(t, [1, 1]); // a lone group admits no other
    for (const key of ['', 'order:7', '{a}b', 'a{}{b}', 'a{b', '}a{{b}}', 'ü', keyInSlot(Buffer.from('a{'), 77)])
      assert.equal(slotOf(key), await first[0].db.cluster('KEYSLOT', key));
    const [clients, searchers] = [await connect(t, first), await connect(t, first)];
    const unknown = [...Array.from({ length: 40 }, (_, n) => `stuck${n}`), `stuck${high}`];
    await leaveUnknown(clients[0], unknown);
    assert.deepEqual(await search(clients[0], 'stuck'), new Set(unknown));

    const [moved, runs] = [gate(), []];
    let [next, hasMoved] = [0, false];
    const held = clients.map((client, i) => client.run(high + i, () => moved.then(() => i), { mode: 'lease' }));
    const paying = Promise.all(
      [...clients, ...clients].map(async (client) => {
        while (!hasMoved) {
          const [key, mode] = [`k${next}`, ['hold', 'lease', 'strict'][next++ % 3]];
          for (const replayed of [false, true])
            assert.equal((await client.run(key, () => runs.push(key), { mode })).replayed, replayed);
        }
      }),
    );
    t.after(() => (hasMoved = true));
    const [second] = await addGroups(t, [1], [...first, ...spare]);
    for (const [slots, to] of Object.entries({ '0-16383': second, '4000-16000': first, '15000-16383': second })) {
      await move(slots, to);
      const then = next;
      await Promise.race([paying, eventually(() => next > then + 40)]);
    }
    hasMoved = true;
    moved.open();
    await Promise.all([paying, ...held]);
    assert.equal(runs.length, next);

    // Their maps are from before the moves.
    for (const searcher of searchers) {
      assert.deepEqual(await search(searcher, 'stuck'), new Set(unknown));
      assert.deepEqual(await search(searcher, `stuck${high}`), new Set([`stuck${high}`]));
    }
    for (const library of Object.values(libraries)) {
      const plain = new Client(await library(t, first[0].port), patient);
      await assert.rejects(plain.run(high, assert.fail), /Give Hapax a cluster client/);
      await assert.rejects(search(plain, 'stuck'), /Give Hapax a cluster client/);
    }
  });

  test('the answers of one group do not hide that another hangs', async (t) => {
    const [first, second] = await addGroups(t, [3, 1]);
    await move('8192-16383', second);
    const [clients, searchers] = [await connect(t, first), await connect(t, first)];
    await leaveUnknown(clients[0], [`stuck${low}`, `stuck${high}`]);
    const leader = await eventually(async () => {
      for (const node of first) if (/role:master.*good_slaves:2/s.test(await node.db.info('replication'))) return node;
    });
    const hung = gate();
    let [running, stored] = [0, 0];
    const results = clients.map((client, i) =>
      client.run(low + i, () => (running++, hung), { mode: 'lease' }).finally(() => stored++),
    );
    await eventually(() => running === clients.length);
    leader.child.kill('SIGSTOP');
    hung.open();
    await eventually(async () => {
      for (const client of clients) await client.dedupInfo(high);
      return stored === clients.length;
    });
    await Promise.all(results);

    // A search goes on after a group that is down. On a slow machine, the other one may miss the time limit too.
    first.forEach((node) => node.kill());
    for (const searcher of searchers) {
      const found = new Set();
      await eventually(async () => {
        await assert.rejects(search(searcher, 'stuck', 300, found), StoreUnavailableError);
        return found.has(`stuck${high}`);
      });
    }
  });
});
