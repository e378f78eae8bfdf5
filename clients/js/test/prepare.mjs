// Builds the Go programs once, before the test files start in processes of their own.
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { bin, root } from './kit.mjs';

mkdirSync(bin, { recursive: true });
const sources = { server: './cmd/server', hapax: './cmd/hapax', service: 'clients/js/test/testdata/service.go' };
// Unlike go build, go run keeps the linked program in Go's cache.
for (const [name, source] of Object.entries(sources)) {
  execFileSync('go', ['run', '-exec', 'cp -f', source, `${bin}/${name}`], { cwd: root, stdio: 'inherit' });
}
