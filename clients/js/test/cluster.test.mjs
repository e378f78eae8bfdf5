import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { pipeline } from 'node:stream';
import { after, describe, test } from 'node:test';
import { Client } from '@hapaxkv/client';
import Redis, { Cluster } from 'ioredis';
import { createCluster, createSentinel } from 'redis';
import {
  bin,
  eventually,
  freePort,
  gate,
  host,
  isBefore,
  lacksKeyPrefix,
  libraries,
  newKey,
  patient,
  start,
  tempDir,
} from './kit.mjs';

const keyPrefix = lacksKeyPrefix ? '' : 'p:';
// In node-redis 6.0 and 6.1, a Sentinel client outlives destroy() if its leader is dead, and keeps the process alive.
let isOver = false;
after(() => (isOver = true));
const ending = isBefore('redis', '6.2.0') && {
  nodeClientOptions: { socket: { reconnectStrategy: () => !isOver && 100 } },
};

const kinds = {
  Sentinel: (nodes) => [
    new Redis({ sentinels: nodes, name: 'mymaster', keyPrefix }),
    createSentinel({ name: 'mymaster', sentinelRootNodes: nodes, keyPrefix, ...ending }),
  ],
  cluster: (nodes) => [
    new Cluster(nodes, { keyPrefix }),
    createCluster({ rootNodes: nodes.map((socket) => ({ socket })), keyPrefix }),
  ],
};

async function startNodes(t, kind) {
  const ports = [await freePort(), await freePort(), await freePort()];
  const flags = [
    '--bind',
    host,
    '--cluster-nodes',
    ports.map((port) => `${host}:${port}`).join(),
    '--cluster-enabled',
    kind === 'cluster' ? 'yes' : 'no',
  ];
  const nodes = [];
  for (const port of ports) {
    const leaderPort = await freePort();
    nodes.push({
      ...start(`${bin}/server`, ['--port', port, '--leader-port', leaderPort, '--dir', tempDir(), ...flags]),
      port,
      leaderPort,
      db: libraries.ioredis(t, port),
    });
  }
  t.after(() => nodes.forEach((node) => node.kill()));
  // On a busy machine, the nodes can choose another leader at any time, and a handover can fail.
  const leader = () =>
    eventually(async () => {
      for (const node of nodes)
        if (/role:master.*min_slaves_good_slaves:2/s.test(await node.db.info('replication'))) return node;
      return false;
    });
  await leader();
  return { ports, nodes, leader };
}

/** A load balancer that sends new connections to `target.port`. */
async function startBalancer(t, target) {
  const server = net.createServer((client) => pipeline(client, net.connect(target.port, host), client, () => {}));
  await once(server.listen(0, host), 'listening');
  t.after(() => server.close());
  return server.address().port;
}

describe('a leader that hangs', { concurrency: true }, () => {
  for (const kind of ['Sentinel', 'cluster', 'leader-port']) {
    test(`${kind}: results are stored with the next leader`, async (t) => {
      const { nodes, leader } = await startNodes(t, kind);
      const old = await leader();
      const others = nodes.filter((node) => node !== old);
      const target = { port: old.leaderPort };
      const redises = [];
      if (kind === 'leader-port') {
        const balancer = await startBalancer(t, target);
        for (const port of [balancer, others[0].leaderPort])
          for (const connect of Object.values(libraries)) redises.push(await connect(t, port));
      } else {
        // The node that hangs is the first that a client asks, or the first that its duplicate asks.
        for (const order of [
          [old, ...others],
          [others[0], old, others[1]],
        ]) {
          const [ioredis, nodeRedis] = kinds[kind](order.map(({ port }) => ({ host, port }))).map((redis) =>
            redis.on('error', () => {}),
          );
          t.after(() => (ioredis.disconnect(), void nodeRedis.destroy()));
          redises.push(ioredis, await nodeRedis.connect());
        }
      }
      const hung = gate();
      const calls = redises.map((redis) => ({
        client: new Client(redis, { ...patient, mode: 'lease' }),
        key: newKey(),
        runs: 0,
      }));
      const results = calls.map((call) => call.client.run(call.key, async () => (call.runs++, await hung, 'paid')));
      await eventually(() => calls.every((call) => call.runs > 0));
      old.child.kill('SIGSTOP');
      target.port = others[0].leaderPort;
      hung.open();
      await Promise.all(results);
      const replays = async () => {
        for (const { client, key } of calls)
          assert.deepEqual(await client.run(key, assert.fail), { value: 'paid', replayed: true });
      };
      await replays();
      old.child.kill('SIGCONT');
      await leader();
      await replays();
    });
  }
});

describe('a leader that is cut off from the other nodes', { concurrency: true }, () => {
  for (const [kind, codes] of Object.entries({ Sentinel: ['READONLY', 'MASTERDOWN'], cluster: ['CLUSTERDOWN'] })) {
    test(`${kind}: commands go to the next leader until the user's client has found it`, async (t) => {
      const { ports } = await startNodes(t, kind);
      const [ioredis, nodeRedis] = kinds[kind](ports.map((port) => ({ host, port }))).map((redis) =>
        redis.on('error', () => {}),
      );
      t.after(() => (ioredis.disconnect(), void nodeRedis.destroy()));
      const leaves = async (redis) => {
        const client = new Client(redis, patient);
        const failover = client.connection.groups.of('');
        const main = failover.current;
        // The user's client gets the answers of such a leader. A duplicate finds the next one.
        let refusals = 0;
        const cutOff = t.mock.method(main, 'send', async (key, [name]) => {
          if (name !== 'PING') throw new Error(`${codes[refusals++ % codes.length]} No node leads`);
        });
        const reconnects = t.mock.method(main, 'leaveFollower', () => {});
        await client.run(newKey(), () => 'paid');
        cutOff.mock.resetCalls();
        reconnects.mock.resetCalls();
        await eventually(() => cutOff.mock.callCount() > codes.length);
        assert.notEqual(failover.current, main);
        assert.equal(reconnects.mock.callCount(), 0);
        cutOff.mock.restore();
        await eventually(() => failover.current === main);
      };
      await Promise.all([ioredis, await nodeRedis.connect()].map(leaves));
    });
  }
});

describe('three nodes', { concurrency: true }, () => {
  for (const [kind, connect] of Object.entries(kinds)) {
    test(`${kind}: operations run once while the leader hands over, and while it dies`, async (t) => {
      const { ports, leader } = await startNodes(t, kind);
      const [ioredis, nodeRedis] = connect(ports.map((port) => ({ host, port }))).map((redis) =>
        redis.on('error', () => {}),
      );
      t.after(() => (ioredis.disconnect(), void nodeRedis.destroy()));
      await nodeRedis.connect();
      const clients = [ioredis, nodeRedis].map((redis) => new Client(redis, patient));

      const across = async (change) => {
        const changed = gate();
        const calls = clients.flatMap((client) =>
          ['hold', 'lease', 'strict'].map((mode) => ({ client, mode, key: newKey(), runs: 0 })),
        );
        const results = calls.map((call) =>
          call.client.run(call.key, async () => (call.runs++, await changed, call.key), { mode: call.mode }),
        );
        await eventually(() => calls.every((call) => call.runs > 0));
        await change(await leader());
        changed.open();
        await Promise.all(results);
        for (const { key, mode, runs } of calls) {
          for (const client of clients)
            assert.deepEqual([runs, await client.run(key, assert.fail, { mode })], [1, { value: key, replayed: true }]);
        }
      };
      await across((old) => eventually(async () => (await leader()) !== old || (await old.db.call('FAILOVER'), false)));
      assert.equal((await eventually(async () => (await leader()).db.keys(`${keyPrefix}hapax:*`))).length, 6);
      await across((old) => old.kill());

      if (kind === 'cluster') {
        const sendCommand = t.mock.method(ioredis, 'sendCommand');
        await clients[0].dedupInfo('routed');
        const slot = sendCommand.mock.calls[0].arguments[0].getSlot();
        assert.equal(slot, await eventually(() => ioredis.cluster('KEYSLOT', `${keyPrefix}routed`)));
      }
    });
  }
});
