// Correct programs run in silence (E9). Each runs in one process, and its retry in a second one.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { exec, startServer } from './kit.mjs';

const server = await startServer();
after(server.stop);

async function runAll(role, TZ) {
  const args = ['test/correct-programs.mjs', String(server.port), role];
  const { stdout, stderr } = await exec(process.execPath, args, { env: { ...process.env, TZ } });
  assert.equal(stderr, '');
  return JSON.parse(stdout);
}

const first = await runAll('first', 'Asia/Tokyo');
const retry = await runAll('retry', 'America/Lima');
assert.notDeepEqual(first, {});

for (const name of Object.keys(first)) {
  test(name, () => {
    assert.deepEqual(first[name], { runs: 1, values: ['paid by first', 'paid by first'], warnings: [] });
    assert.deepEqual(retry[name], { ...first[name], runs: 0 });
  });
}
