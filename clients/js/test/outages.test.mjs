// Outages that end while one call is still under way.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Client, InProgressError } from '@hapaxkv/client';
import { Redis as Redis5 } from 'ioredis5';
import { endLease, eventually, fieldOf, host, libraries, newKey, patient, startProxy, startServer } from './kit.mjs';

const server = await startServer('--dedup-grace-period', 0);
after(server.stop);
const never = () => assert.fail('the function ran again');

const variants = {
  ...libraries,
  'ioredis 5'(t, port) {
    const redis = new Redis5(port, host).on('error', () => {});
    t.after(() => redis.disconnect());
    return redis;
  },
};

const outages = {
  'a claim that is lost'(proxy, redis, run) {
    proxy.drop('CLAIM', 'request');
    return run();
  },
  async 'a claim that waits for a connection'(proxy, redis, run) {
    await new Promise((resolve) => (redis.once('reconnecting', resolve), proxy.cut()));
    const running = run();
    proxy.restore();
    return running;
  },
};

for (const [name, connect] of Object.entries(variants)) {
  for (const [what, during] of Object.entries(outages)) {
    for (const mode of ['hold', 'lease']) {
      test(`${name}, ${mode}: ${what} leaves the owner time to renew, and runs new work`, async (t) => {
        const [key, options, proxy] = [newKey(), { ...patient, mode }, await startProxy(t, server.port)];
        const redis = await connect(t, proxy.port);
        await redis.ping();
        await new Client(server.db, options).run(key, async () => {
          await endLease(server.db, `hapax:${key}`);
          await eventually(async () => (await fieldOf(server.db, `hapax:${key}`, 'lease_ms')) === 0);
          const other = new Client(redis, options);
          await assert.rejects(
            during(proxy, redis, () => other.run(key, never)),
            InProgressError,
          );
          await redis.ping();
          assert.equal((await during(proxy, redis, () => other.run(newKey(), () => 7))).value, 7);
        });
      });
    }
  }
}
