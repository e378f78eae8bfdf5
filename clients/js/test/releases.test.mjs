// A retry after an upgrade finds the record that the package of a release has stored.
// v0.14 stores the same records on Node 20.12, so this also covers an upgrade of Node.
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { exec, packageDir, root, startServer } from './kit.mjs';

const fileOf = (release) => `${root}internal/testkit/releases/testdata/${release}/node.json`;
const releases = readdirSync(`${root}internal/testkit/releases/testdata`).filter((release) =>
  existsSync(fileOf(release)),
);
assert.ok(releases.length > 0);

for (const release of releases) {
  test(`the records of ${release}`, async (t) => {
    const frozen = JSON.parse(readFileSync(fileOf(release), 'utf8'));
    const server = await startServer();
    t.after(server.stop);
    let token;
    for (const [name, ...words] of frozen.Records) {
      // see Records in internal/testkit/releases
      const reply = await server.db.call(
        name,
        ...words.map((word) => (word === '$token' ? token : Buffer.from(word, 'latin1'))),
      );
      if (words[1] === 'CLAIM') token = reply[1];
    }
    const { stdout } = await exec(process.execPath, [
      `${packageDir}test/release-program.mjs`,
      String(server.port),
      'run again',
    ]);
    const got = JSON.parse(stdout);
    assert.deepEqual(
      Object.fromEntries(Object.keys(frozen.Answers).map((question) => [question, got[question]])),
      frozen.Answers,
    );
  });
}
