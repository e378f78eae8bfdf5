// Builds the package with its types, and checks that they fit the libraries, in both kinds of modules.
// It builds a copy, because tests may be loading dist at the same time.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';

const cwd = mkdtempSync(`${tmpdir()}/hapax-types-`);
const node = (...args) => execFileSync(process.execPath, args, { cwd, stdio: 'inherit' });
try {
  for (const name of ['src', 'build.mjs', 'package.json', 'tsconfig.json']) {
    cpSync(name, `${cwd}/${name}`, { recursive: true });
  }
  symlinkSync(resolve('node_modules'), `${cwd}/node_modules`);
  node('build.mjs');

  // Inside the package, its name resolves to its own exports.
  const files = ['usage.mts', 'usage.cts'];
  for (const file of files) cpSync('test/testdata/usage.ts', `${cwd}/${file}`);
  const flags = ['--ignoreConfig', '--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', '--types', 'node'];
  node('node_modules/typescript7/bin/tsc', ...flags, ...files);
} finally {
  rmSync(cwd, { recursive: true });
}
