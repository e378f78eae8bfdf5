// The packed archive, in a project outside the checkout.
import assert from 'node:assert/strict';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { describe, test } from 'node:test';
import { exec, forInstalledIoredis, newKey, send, start, startServer, tempDir } from './kit.mjs';

const cwd = tempDir();
const { stdout: archive } = await exec('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', cwd]);
writeFileSync(`${cwd}/package.json`, '{}');
await exec('npm', ['install', '--offline', '--no-audit', '--no-fund', `./${archive.trim()}`], { cwd });

// Without any other package, everything but the adapters for Powertools and NestJS must load, and as one copy.
const loaded = await exec(
  process.execPath,
  [
    '-e',
    `
  for (const path of ['', '/express', '/fastify', '/fetch', '/hono', '/bullmq', '/testing']) {
    const required = Object.entries(require('@hapaxkv/client' + path));
    import('@hapaxkv/client' + path).then((imported) => console.log(required.length > 0 && required.every(([name, value]) => imported[name] === value)));
  }`,
  ],
  { cwd },
);

for (const name of ['express', 'ioredis', '@aws-lambda-powertools']) {
  symlinkSync(resolve(`node_modules/${name}`), `${cwd}/node_modules/${name}`);
}

describe('the archive', { concurrency: true }, () => {
  test('loads from CommonJS and from ES modules', async () => {
    assert.equal(loaded.stdout, 'true\n'.repeat(7));
    await exec(
      process.execPath,
      ['-e', "require('@hapaxkv/client/powertools'); import('@hapaxkv/client/powertools')"],
      { cwd },
    );
  });

  test('runs the example', async (t) => {
    const server = await startServer();
    t.after(server.stop);
    writeFileSync(`${cwd}/server.mjs`, forInstalledIoredis(readFileSync('example/server.mjs', 'utf8')));
    const example = start(process.execPath, ['server.mjs'], { cwd, env: { HAPAX_URL: server.url, PORT: '0' } });
    t.after(example.kill);
    const [[, port], key] = [await example.says(/listening on (\d+)\n/), newKey()];
    const pay = (name) => send(port, key, { path: '/payments', headers: { authorization: `Bearer ${name}-token` } });
    const [first, again, bob, eve] = [await pay('alice'), await pay('alice'), await pay('bob'), await pay('eve')];
    assert.deepEqual(
      [first.status, JSON.parse(first.text).amount, again.text, bob.replayed, eve.status],
      [201, 5, first.text, false, 403],
    );
  });

  test('has a lock file that names no registry', () =>
    assert.doesNotMatch(readFileSync('package-lock.json', 'utf8'), /"resolved"/));
});
