// Builds the programs once, unless TEST_PROGRAMS is a directory that has them, and runs the tests.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync } from 'node:fs';
import { root } from './kit.mjs';

if (!process.env.TEST_PROGRAMS) {
  mkdirSync(`${root}bin/js`, { recursive: true });
  const sources = { server: './cmd/server', hapax: './cmd/hapax', service: 'clients/js/test/testdata/service.go' };
  // Unlike go build, go run keeps the linked program in Go's cache.
  for (const [name, source] of Object.entries(sources)) {
    execFileSync('go', ['run', '-exec', 'cp -f', source, `bin/js/${name}`], { cwd: root, stdio: 'inherit' });
  }
}
delete process.env.NODE_EXTRA_CA_CERTS; // no test needs it, and each process would take 0.1 s to load all certificates
const files = readdirSync('test')
  .filter((name) => name.endsWith('.test.mjs'))
  .map((name) => `test/${name}`);
const flags = ['--test', '--test-concurrency=4', '--test-timeout=300000'];
const report = process.env.TEST_REPORT; // for the summary of `make test`
for (const [reporter, destination] of Object.entries(report ? { dot: 'stdout', junit: report } : { spec: 'stdout' })) {
  flags.push(`--test-reporter=${reporter}`, `--test-reporter-destination=${destination}`);
}
process.exitCode = spawnSync(process.execPath, [...flags, ...files], { stdio: 'inherit' }).status ?? 1;
