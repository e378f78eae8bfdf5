// Builds the programs once, unless TEST_PROGRAMS is a directory that has them, and runs the tests.
import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { root } from './kit.mjs';

if (!process.env.TEST_PROGRAMS) {
  for (const packages of [['./cmd/server', './cmd/hapax'], ['clients/js/test/testdata/service.go']]) {
    execFileSync('go', ['build', '-o', 'bin/js/', ...packages], { cwd: root, stdio: 'inherit' });
  }
}
delete process.env.NODE_EXTRA_CA_CERTS; // no test needs it, and each process would take 0.1 s to load all certificates
const files = readdirSync('test')
  .filter((name) => name.endsWith('.test.mjs'))
  .map((name) => `test/${name}`);
const flags = ['--test', '--test-concurrency=4', '--test-timeout=300000', '--test-reporter=spec'];
process.exitCode = spawnSync(process.execPath, [...flags, ...files], { stdio: 'inherit' }).status ?? 1;
