// The package is CommonJS, which ES modules can import. So a program never has two copies of an error class.
// Powertools does have two copies of its classes, and NestJS 12 is an ES module, so their adapters are built both ways.
// The tests pass --no-types, which skips the type check and the declarations.
import { execFileSync } from 'node:child_process';
import { copyFileSync, readdirSync, rmSync, statSync } from 'node:fs';

const changedMs = (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
const sources = readdirSync('src', { recursive: true }).map((file) => `src/${file}`);
const inputs = ['build.mjs', 'package-lock.json', 'tsconfig.json', 'src', ...sources];
const withTypes = !process.argv.includes('--no-types');
const builtMs = changedMs('dist/nestjs.mjs'); // it is written last
if (!withTypes && inputs.every((file) => changedMs(file) < builtMs)) process.exit();

// typescript7 is the compiler. The package typescript stays at 6 because ESLint and a test need its API.
const tsc = (...flags) =>
  execFileSync(process.execPath, ['node_modules/typescript7/bin/tsc', ...flags], { stdio: 'inherit' });
const withoutTypes = ['--noCheck', '--declaration', 'false'];

rmSync('dist', { recursive: true, force: true });
tsc(...(withTypes ? [] : withoutTypes));
tsc(...withoutTypes, '--module', 'preserve', '--outDir', 'dist/esm');
for (const name of ['powertools', 'nestjs']) {
  if (withTypes) copyFileSync(`dist/${name}.d.ts`, `dist/${name}.d.mts`);
  copyFileSync(`dist/esm/${name}.js`, `dist/${name}.mjs`);
}
rmSync('dist/esm', { recursive: true });
