// Seeded JSON gives the same values, stored bytes and errors as with the package of v0.7.
// HAPAX_SEED repeats a run, and HAPAX_VALUES sets the number of values.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { packageDir, root, tempDir } from './kit.mjs';

const require = createRequire(import.meta.url);
const [seed, count] = [Number(process.env.HAPAX_SEED ?? 1), Number(process.env.HAPAX_VALUES ?? 3000)];

/** Builds the modules for values and digests from the commit that CHANGELOG.md names. */
function buildRelease() {
  const [, commit] = /v0\.7 is `([0-9a-f]+)`/.exec(readFileSync(`${root}CHANGELOG.md`, 'utf8'));
  const [dir, ts] = [tempDir(), require('typescript')];
  const input = execFileSync('git', ['archive', `${commit}:clients/js/src`], { cwd: root, maxBuffer: 1 << 26 });
  execFileSync('tar', ['-x', '-C', dir], { input });
  for (const name of ['value', 'digest', 'options', 'stored']) {
    const compilerOptions = { module: 'commonjs', target: 'es2022' };
    const { outputText } = ts.transpileModule(readFileSync(`${dir}/${name}.ts`, 'utf8'), { compilerOptions });
    writeFileSync(`${dir}/${name}.js`, outputText);
  }
  return dir;
}

const load = (dir) => ({ ...require(`${dir}/value.js`), ...require(`${dir}/digest.js`) });
const [released, current] = [load(buildRelease()), load(`${packageDir}dist`)];

let state = seed;
const below = (n) => (state = (state * 48271) % 2147483647) % n;
const pick = (...choices) => choices[below(choices.length)];
const digits = (length) => Array.from({ length }, (_, at) => (at ? below(10) : 1 + below(9))).join('');
const someDigits = () => digits(pick(1, 2, 7, 8, 14, 15, 16, 17, 19, 25));
const space = () => pick('', '', '', ' ', '\n\t', '\r');

const number = () =>
  pick('', '', '-') +
  pick('0', someDigits(), someDigits(), '9007199254740992', '9007199254740993') +
  pick('', '', '', `.${someDigits()}`, '.0', '.30000000000000004', `.${'0'.repeat(16)}`) +
  pick('', '', '', '', '', 'e400', 'E-400', 'e+5', 'e-323', `e${'0'.repeat(16)}1`);

const text = () =>
  JSON.stringify(
    pick('a', 'é😀', '__proto__', digits(19), `id: ${number()}`, `"[${number()}`, '\\', '1.1.1.1.1.1.1.1.1'),
  );

function json(depth = 0) {
  const some = (part) => Array.from({ length: below(4) }, part).join();
  const list = () => `[${some(() => json(depth + 1))}]`;
  const object = () => `{${some(() => `${text()}:${json(depth + 1)}`)}}`;
  const other = () => pick('null', 'true', '5', '1e400', '0.5', '1e-400');
  return space() + pick(number, text, text, other, ...(depth < 3 ? [list, list, object, object] : []))() + space();
}

function observe({ decodeValue, encodeValue, runFingerprint, canonicalDocument }, bytes) {
  const attempt = (step) => {
    try {
      return step();
    } catch (error) {
      return `${error}`;
    }
  };
  return [
    () => decodeValue(bytes),
    () => encodeValue(decodeValue(bytes)),
    () => runFingerprint(decodeValue(bytes)),
    () => canonicalDocument(bytes),
  ].map(attempt);
}

test('generated values', () => {
  for (let n = 0; n < count; n++) {
    const document = below(20) ? json() : json().slice(0, -1);
    const bytes = Buffer.from(document);
    assert.deepEqual(observe(current, bytes), observe(released, bytes), `HAPAX_SEED=${seed}: ${document}`);
  }
});

test('1e400 is text only beside 16 digits, as in v0.7', () => {
  for (const { decodeValue } of [released, current]) {
    assert.deepEqual(decodeValue(Buffer.from('[1e400,"1234567890123456789"]')), ['1e400', '1234567890123456789']);
    assert.deepEqual(decodeValue(Buffer.from('[1e400,"123"]')), [Infinity, '123']);
  }
});
