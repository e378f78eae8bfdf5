// A process that ends gives its unstored results some time, and names those that are left.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';
import { after, describe, test } from 'node:test';
import {
  eventually,
  exec,
  fieldOf,
  host,
  newKey,
  packageDir,
  start,
  startProxy,
  startServer,
  tempDir,
  terminatesThreads,
} from './kit.mjs';

const server = await startServer();
after(server.stop);

/** Starts a program of stopping.mjs, cuts its store off after the work, and sends it SIGTERM. */
async function stop(t, kind, options) {
  const [proxy, clockFile] = [await startProxy(t, server.port), `${tempDir()}/clock`];
  writeFileSync(clockFile, '');
  const cut = proxy.drop('ACCEPT', 'request', proxy.cut);
  const ports = { storePort: proxy.port, brokerPort: server.port };
  const STOPPING = JSON.stringify({ kind, name: newKey(), ...ports, clockFile, ...options });
  const program = start(process.execPath, [`${packageDir}test/testdata/stopping.mjs`], { env: { STOPPING } });
  t.after(program.kill);
  const ended = once(program.child, 'close');
  const [, key] = await program.says(/claimed (\S+) /);
  await Promise.all([cut, program.says(/ready to stop/)]);
  program.child.kill('SIGTERM');
  const passTimeUntil = async (text) => {
    const said = program.says(new RegExp(`${text}.*${RegExp.escape(JSON.stringify(key))}`));
    const timer = setInterval(() => appendFileSync(clockFile, '.'), 20);
    await said.finally(() => clearInterval(timer));
  };
  return { ...program, proxy, key, ended, passTimeUntil };
}

const waits = 'Waiting for the store';
const lost = 'The result of an operation is not stored';

describe("the README's handler", { concurrency: 3 }, () => {
  for (const signalExit of ['first', 'last']) {
    test(`waits until its result is stored, if signal-exit listens ${signalExit}`, async (t) => {
      const { proxy, key, ended, says } = await stop(t, 'the README', { signalExit });
      await says(/the worker is closed/);
      proxy.restore();
      assert.deepEqual([await ended, await fieldOf(server.db, key, 'state')], [[0, null], 'accepted']);
    });
  }

  test('ends although the store stays unreachable, and logs the key', async (t) => {
    const { ended, passTimeUntil } = await stop(t, 'the README');
    await passTimeUntil(lost);
    assert.deepEqual(await ended, [1, null]);
  });

  test('is needed beside signal-exit, where the fallback neither waits nor logs', async (t) => {
    const { ended, says } = await stop(t, 'a script', { signalExit: 'first' });
    assert.deepEqual(await ended, [null, 'SIGTERM']);
    await assert.rejects(says(/HapaxWarning/), /has ended without/);
  });
});

describe('a shutdown', { concurrency: 3 }, () => {
  const sandboxes = ['a sandbox of BullMQ', 'a thread of BullMQ'];
  for (const kind of ['BullMQ', ...sandboxes, 'Fastify', 'NestJS', 'Express', 'Powertools']) {
    const skip = kind === 'a thread of BullMQ' && terminatesThreads;
    test(`${kind} waits until its result is stored`, { skip }, async (t) => {
      const { proxy, key, ended, says, passTimeUntil } = await stop(t, kind);
      await passTimeUntil(waits);
      proxy.restore();
      const [code, signal] = await ended;
      assert.equal(await fieldOf(server.db, key, 'state'), 'accepted');
      if (kind === 'Powertools') await says(/answered paid/);
      else assert.equal(signal ?? code, kind === 'Express' ? 'SIGTERM' : 0);
    });
  }

  for (const kind of ['BullMQ', 'a script', 'a script that exits', 'a script that closes its Redis client']) {
    test(`${kind} ends although the store stays unreachable, and logs the key`, async (t) => {
      const { ended, passTimeUntil } = await stop(t, kind);
      await passTimeUntil(lost);
      await ended;
    });
  }

  for (const kind of ['BullMQ', ...sandboxes, 'Fastify', 'NestJS', 'Express']) {
    test(`${kind} does not wait with drainAtExit: false`, async (t) => {
      const { ended, says } = await stop(t, kind, { drainAtExit: false });
      const [code, signal] = await ended; // the program's clock stands still, so a wait would never end
      assert.equal(signal ?? code, kind === 'Express' ? 'SIGTERM' : 0);
      if (kind === 'Fastify') await says(new RegExp(lost));
    });
  }
});

test('a signal ends the process also if the last result is stored in the same turn of the event loop', async () => {
  const script = `
    const { remember, forget } = await import('${packageDir}dist/shutdown.js');
    const entry = { runner: { drainAtExit: true }, key: 'k', hasResult: true };
    remember(entry, true);
    process.kill(process.pid, 'SIGTERM');
    forget(entry);
    setImmediate(() => setImmediate(() => setImmediate(() => {})));`;
  await assert.rejects(exec(process.execPath, ['--input-type=module', '-e', script]), { signal: 'SIGTERM' });
});

for (const [library, connect] of [
  ['ioredis', `new (require('ioredis'))(${server.port}, '${host}')`],
  ['node-redis', `await require('redis').createClient({ url: '${server.url}' }).connect()`],
]) {
  test(`${library}: a script that ends with the error of its function leaves the cause`, async () => {
    const key = newKey();
    const script = `(async () => {
      const client = new (require('@hapaxkv/client').Client)(${connect}, { storeTimeoutMs: 60_000 });
      await client.run('${key}', () => { throw new RangeError('declined'); });
    })()`;
    await assert.rejects(exec(process.execPath, ['-e', script], { cwd: packageDir }), /declined/);
    const noteKey = Buffer.from(`hapax:${key}\xfffailure`, 'latin1');
    assert.match(await eventually(async () => (await server.db.get(noteKey)) ?? false), /RangeError/);
  });
}
