// An owner that can reach the server keeps its lease, however long the client's timeout is.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { after, describe, test } from 'node:test';
import { Client } from '@hapaxkv/client';
import Redis, { Cluster } from 'ioredis';
import { Redis as Redis5 } from 'ioredis5';
import { createClient, createClientPool, createCluster } from 'redis';
import { eventually, host, isBefore, newKey, patient, startServer } from './kit.mjs';

const [server, node] = await Promise.all([startServer(), startServer('--cluster-enabled', 'yes')]);
after(() => (server.stop(), node.stop()));
await eventually(async () => /cluster_state:ok/.test(await node.db.cluster('INFO')));

const timeoutMs = 60_000;
const poolSize = 20;
/** A renewal that fails is repeated, and no rival takes over, so a slow machine changes nothing. */
const settings = { storeTimeoutMs: timeoutMs, leaseMs: 1500 };

/** Passes bytes on. It holds back those of the connections that it has forgotten, until `remember`. */
async function startFirewall(t, port) {
  const [open, forgotten] = [new Set(), new Set()];
  const forget = (socket) => forgotten.add(socket.pause());
  const firewall = {
    open,
    forgotten,
    handshakesToHang: 0,
    forgetAll: () => open.forEach(forget),
    remember: () => (forgotten.forEach((socket) => socket.resume()), forgotten.clear()),
  };
  const listener = net.createServer((client) => {
    const upstream = net.connect(port, host);
    const close = () => (client.destroy(), upstream.destroy(), open.delete(client));
    for (const socket of [client, upstream]) socket.setNoDelay().on('error', close).on('close', close);
    open.add(client.on('data', (data) => upstream.write(data)));
    upstream.pipe(client);
    if (firewall.handshakesToHang > 0) (firewall.handshakesToHang--, forget(client));
  });
  await once(listener.listen(0, host), 'listening');
  t.after(() => (listener.close(), open.forEach((socket) => socket.destroy())));
  return Object.assign(firewall, { port: listener.address().port });
}

/** Without commandTimeout, it waits for ever. The timers of that option would keep the process alive. */
const ioredis = { connectTimeout: timeoutMs };
// A pool of an early node-redis 6 loses track of some clients. They would keep the process alive.
let isOver = false;
after(() => (isOver = true));
const ending = isBefore('redis', '6.2.0') && { reconnectStrategy: () => !isOver && 100 };
const nodeRedis = (port) => ({ socket: { host, port, connectTimeout: timeoutMs, ...ending } });
const throughFirewall = (port) => ({ [`${host}:${node.port}`]: { host, port } });
const kinds = {
  ioredis: (port) => new Redis(port, host, ioredis),
  'ioredis 5': (port) => new Redis5(port, host, ioredis),
  'ioredis cluster': (port) => new Cluster([{ host, port }], { natMap: throughFirewall(port), redisOptions: ioredis }),
  'node-redis': (port) => createClient(nodeRedis(port)),
  'node-redis pool': (port) =>
    createClientPool({ ...nodeRedis(port), database: 2 }, { minimum: poolSize, acquireTimeout: timeoutMs }),
  'node-redis cluster': (port) =>
    createCluster({ rootNodes: [nodeRedis(port)], nodeAddressMap: throughFirewall(port) }),
};

async function connect(t, kind) {
  const firewall = await startFirewall(t, (kind.endsWith('cluster') ? node : server).port);
  const redis = kinds[kind](firewall.port).on('error', () => {});
  t.after(() => (redis.callBuffer ? redis.disconnect() : redis.destroy()));
  if (!redis.callBuffer) await redis.connect();
  const client = new Client(redis, settings);
  const { current } = client.connection.groups.of('');
  await client.dedupInfo('k');
  // A pool gets a duplicate only after the server has named its database.
  if (kind.endsWith('pool')) await eventually(() => current.database !== undefined);
  return { firewall, redis, client };
}

/** Waits for two renewals, because the reply to the first may have been on its way. */
async function renewals(t, { runner: { store } }) {
  const renew = store.renew.bind(store);
  let count = 0;
  t.mock.method(store, 'renew', async (...args) => {
    const answer = await renew(...args);
    if (answer.kind === 'ok') count++;
    return answer;
  });
  await eventually(() => count >= 2);
}

describe('dead connections', { concurrency: true }, () => {
  for (const kind of Object.keys(kinds)) {
    test(`${kind}: a firewall forgets all connections, and those of the application stay open`, async (t) => {
      const { firewall, redis, client } = await connect(t, kind);
      const [key, counter] = [newKey(), newKey()];
      let own;
      const work = async () => {
        firewall.forgetAll();
        own = redis.incr(counter);
        await renewals(t, client);
        return 7;
      };
      assert.deepEqual(await client.run(key, work), { value: 7, replayed: false });
      firewall.remember();
      assert.equal(await own, 1);
      assert.equal(await redis.get(counter), '1');
      assert.equal(await redis.exists(`hapax:${key}`), 1);
    });

    test(`${kind}: the handshakes of the next two connections get no answer`, async (t) => {
      const { firewall, client } = await connect(t, kind);
      const work = async () => {
        firewall.handshakesToHang = kind.endsWith('pool') ? poolSize + 2 : 2;
        firewall.open.forEach((socket) => socket.destroy());
        await renewals(t, client);
        return 7;
      };
      assert.deepEqual(await client.run(newKey(), work), { value: 7, replayed: false });
      assert.equal(firewall.handshakesToHang, 0);
    });
  }

  test('a client that connects slowly gets no command that its ACL may refuse', async (t) => {
    const firewall = await startFirewall(t, server.port);
    await server.db.acl('SETUSER', 'narrow', 'on', '>secret', '~hapax:*', '+@all');
    firewall.handshakesToHang = Infinity;
    const redis = new Redis(firewall.port, host, { ...ioredis, username: 'narrow', password: 'secret' });
    t.after(() => redis.disconnect());
    const client = new Client(redis, patient);
    const failover = client.connection.groups.of('');
    const own = failover.current;
    assert.equal(failover.ready(), false);
    await eventually(() => failover.current !== own);
    firewall.remember();
    await eventually(() => failover.current === own);
    assert.deepEqual(await server.db.acl('LOG'), []);
  });

  test('a pool whose database node-redis does not know gets no duplicate', async (t) => {
    const pool = createClientPool(nodeRedis(server.port), { maximum: 1, acquireTimeout: timeoutMs });
    t.after(() => pool.destroy());
    await (await pool.connect()).sendCommand(['SELECT', '3']);
    const client = new Client(pool, patient);
    await client.run(newKey(), () => 7);
    assert.equal(client.connection.groups.of('').current.duplicate(1), undefined);
  });
});

describe('late claims', { concurrency: true }, () => {
  for (const kind of Object.keys(kinds)) {
    test(`${kind}: a claim that the client still has does not take the key after its attempt`, async (t) => {
      const { firewall, redis, client } = await connect(t, kind);
      const key = newKey();
      // The application's connections lose the claim, and reconnect only after the spare one has released the key.
      const sendCommand = redis.sendCommand.bind(redis);
      const breakConnections = () => {
        firewall.handshakesToHang = firewall.open.size;
        firewall.open.forEach((socket) => socket.destroy());
      };
      redis.sendCommand = (...args) => {
        delete redis.sendCommand;
        // ioredis resends what it has written. node-redis does not, so it gets the claim while it reconnects.
        if (redis.callBuffer) return (breakConnections(), sendCommand(...args));
        breakConnections();
        return eventually(() => firewall.handshakesToHang === 0).then(() => sendCommand(...args));
      };
      const settings = { leaseMs: patient.leaseMs };
      await client.run(key, (op) => op.release(), settings);
      await client.run(key, (op) => op.release(), settings);
      firewall.remember();
      await eventually(() => redis.get(key));
      assert.deepEqual(await client.run(key, () => 7, settings), { value: 7, replayed: false });
    });
  }
});

test('a cluster client of node-redis closes after an outage in which a claim was revoked', async (t) => {
  const { firewall, redis } = await connect(t, 'node-redis cluster');
  firewall.handshakesToHang = 1;
  firewall.open.forEach((socket) => socket.destroy());
  await eventually(() => firewall.handshakesToHang === 0);
  // Both commands wait in the client's queue. There, the client's timeout ends before the claim is revoked.
  const own = redis.withCommandOptions({ timeout: 0 }).incr(newKey());
  const client = new Client(redis.withCommandOptions({ timeout: 1 }), { ...patient, storeTimeoutMs: 200 });
  await assert.rejects(client.run(newKey(), assert.fail), { name: 'StoreUnavailableError' });
  firewall.remember();
  assert.equal(await own, 1);
  let isClosed = false;
  void redis.close().then(() => (isClosed = true));
  await eventually(() => isClosed);
});
