// The records that one end has stored replay at the other: across.mjs END NODE DIRECTORY END NODE DIRECTORY.
// check.sh test-across runs this. Each directory has a copy of the package, with the packages of its end.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exec, startServer } from '../kit.mjs';

const ends = [process.argv.slice(2, 5), process.argv.slice(5, 8)].map(([name, node, dir]) => ({ name, node, dir }));

/** Returns the answers of a first run and of its retry, on a new server. */
async function runTwice(t, first, second) {
  const server = await startServer();
  t.after(server.stop);
  const run = async ({ node, dir }, text) =>
    JSON.parse((await exec(node, [`${dir}/test/release-program.mjs`, String(server.port), text])).stdout);
  return [await run(first, 'stored'), await run(second, 'run again')];
}

for (const [writer, reader] of [ends, ends.toReversed()]) {
  test(`the records of the ${writer.name} end replay at the ${reader.name}`, async (t) => {
    const [stored, replayed] = await runTwice(t, writer, reader);
    const questions = Object.keys(stored).filter((question) => stored[question].includes('stored'));
    assert.notDeepEqual(questions, []);
    for (const question of questions) assert.match(replayed[question], /stored/, question);
    // Refusals and unknown outcomes must be the same too.
    const [, atTheSameEnd] = await runTwice(t, writer, writer);
    assert.deepEqual(replayed, atTheSameEnd);
  });
}
