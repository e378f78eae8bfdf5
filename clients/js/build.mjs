// The package is CommonJS, which ES modules can import. So a program never has two copies of an error class.
// Powertools does have two copies of its classes, and NestJS 12 is an ES module, so their adapters are built both ways.
// The tests pass --no-types, because the declarations take most of the time.
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';

const changedMs = (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
const sources = readdirSync('src', { recursive: true });
const inputs = ['build.mjs', 'package-lock.json', 'src', ...sources.map((file) => `src/${file}`)];
const withTypes = !process.argv.includes('--no-types');
const builtMs = changedMs('dist/nestjs.mjs'); // it is written last
if (!withTypes && inputs.every((file) => changedMs(file) < builtMs)) process.exit();

const ts = createRequire(import.meta.url)('typescript'); // import would first scan 9 MB for its exports
const bothWays = ['powertools', 'nestjs'];

function transpile(name, module, ending) {
  const compilerOptions = { module, target: 'es2022' };
  const { outputText } = ts.transpileModule(readFileSync(`src/${name}.ts`, 'utf8'), { compilerOptions });
  mkdirSync(dirname(`dist/${name}`), { recursive: true });
  writeFileSync(`dist/${name}.${ending}`, outputText);
}

rmSync('dist', { recursive: true, force: true });
for (const file of sources) {
  if (file.endsWith('.ts')) transpile(file.slice(0, -3), 'commonjs', 'js');
}
for (const name of bothWays) transpile(name, 'es2022', 'mjs');

if (withTypes) {
  execFileSync(process.execPath, ['node_modules/typescript/bin/tsc', '--emitDeclarationOnly'], { stdio: 'inherit' });
  for (const name of bothWays) copyFileSync(`dist/${name}.d.ts`, `dist/${name}.d.mts`);
}
