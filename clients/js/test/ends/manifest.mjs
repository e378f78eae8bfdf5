// Reads the lines "PACKAGE VERSION" of one end, and prints a package.json with all that the tests need at that end.
import { readFileSync } from 'node:fs';

const { devDependencies: pinned } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
const lines = readFileSync(0, 'utf8').trim().split('\n');
const ofEnd = Object.fromEntries(lines.map((line) => line.split(' ')));

const unused = Object.keys(ofEnd).filter((name) => !pinned[name]);
if (unused.length > 0) throw new Error(`tools/versions.txt has ${unused}, but clients/js/package.json does not`);

function versionOf(name) {
  // The packages of NestJS must fit its core, but not each of them has each version.
  if (name.startsWith('@nestjs/') && !ofEnd[name])
    return ofEnd['@nestjs/core'] === 'latest' ? 'latest' : `<=${ofEnd['@nestjs/core']}`;
  if (!ofEnd[name]) return pinned[name];
  // An alias, such as express4, stays within its major version.
  const [, alias, major] = /^(npm:.+@)(\d+)\./.exec(pinned[name]) ?? [];
  return alias ? alias + (ofEnd[name] === 'latest' ? major : ofEnd[name]) : ofEnd[name];
}

const names = Object.keys(pinned).filter((name) => !/eslint|prettier|^@types\/express/.test(name));
const dependencies = Object.fromEntries(names.map((name) => [name, versionOf(name)]));
console.log(JSON.stringify({ private: true, dependencies }, undefined, 2));
