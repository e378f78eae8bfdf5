// A program that has added the cure for a refusal finds the records of v0.14, and v0.14 finds its records.
import assert from 'node:assert/strict';
import { readFileSync, symlinkSync } from 'node:fs';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { makeIdempotent } from '@aws-lambda-powertools/idempotency';
import { Client } from '@hapaxkv/client';
import { idempotency } from '@hapaxkv/client/fetch';
import { HapaxPersistenceLayer } from '@hapaxkv/client/powertools';
import { build } from 'esbuild';
import { exec, libraries, newKey, packageDir, patient, root, startServer, tempDir } from './kit.mjs';

/** Builds the package of a release from the repository's history. */
async function importRelease(release) {
  const [, commit] = new RegExp(`${release} is\\s+\\W(\\w+)`).exec(readFileSync(`${root}CHANGELOG.md`, 'utf8'));
  const dir = tempDir();
  await exec('git', ['archive', '--output', `${dir}/src.tar`, `${commit}:clients/js/src`], { cwd: root });
  await exec('tar', ['-xf', 'src.tar'], { cwd: dir });
  symlinkSync(`${packageDir}node_modules`, `${dir}/node_modules`);
  const contents = ['index', 'fetch', 'powertools'].map((name) => `export * from './${name}.ts';`).join('');
  const outfile = `${dir}/release.mjs`;
  await build({
    stdin: { contents, resolveDir: dir },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
  });
  return import(pathToFileURL(outfile));
}

const [old, today] = [await importRelease('v0.14'), { Client, idempotency, HapaxPersistenceLayer }];
const server = await startServer();
after(server.stop);
process.emitWarning = () => {}; // v0.14 warns of what is now refused

/** `program` gets a package, its client, the work, and whether it is the retry. It returns the value that it got. */
function testBothWays(name, program) {
  test(name, async (t) => {
    for (const packages of [
      [old, today],
      [today, old],
    ]) {
      const [prefix, values] = [newKey(), []];
      for (const [i, hapax] of packages.entries()) {
        const client = new hapax.Client(libraries.ioredis(t, server.port), { ...patient, prefix });
        values.push(await program(hapax, client, () => `run ${i}`, i > 0));
      }
      assert.deepEqual(values, ['run 0', 'run 0']);
    }
  });
}

testBothWays(
  'verbatimKey',
  async (hapax, client, work) => (await client.run('order:null', work, { verbatimKey: hapax === today })).value,
);

testBothWays('compareExcept and route', async (hapax, client, work, isRetry) => {
  const cures = hapax === today && { compareExcept: ['X-Account-Id'], route: () => '' };
  const pay = hapax.idempotency(client, { scope: () => 'ann', prefix: client.settings.prefix, ...cures })(
    () => new Response(work()),
  );
  const name = isRetry ? 'b' : 'a';
  const headers = { 'idempotency-key': 'k', 'x-account-id': name };
  return (await pay(new Request(`http://${name}.example/pay`, { method: 'POST', headers }))).text();
});

for (const name of ['shop', '']) {
  testBothWays(`mode and keyPrefix, where the Lambda function's name is "${name}"`, (hapax, client, work) => {
    process.env.AWS_LAMBDA_FUNCTION_NAME = name;
    const persistenceStore = new hapax.HapaxPersistenceLayer(client, hapax === today ? { mode: 'lease' } : {});
    const pay = makeIdempotent(async () => work(), { persistenceStore, keyPrefix: hapax === today ? name : undefined });
    return pay({ order: 7 }, { getRemainingTimeInMillis: () => patient.leaseMs });
  });
}
