// The package of the last release, which runs beside today's during an upgrade. Tests build no other release.
import { readFileSync, symlinkSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { exec, packageDir, root, tempDir } from './kit.mjs';

const commits = [...readFileSync(`${root}CHANGELOG.md`, 'utf8').matchAll(/v[0-9.]+ is `([0-9a-f]+)`/g)];

/** Builds these modules from the repository's history, and returns all their exports. */
export async function importLastRelease(...modules) {
  const [dir, [, commit]] = [tempDir(), commits.at(-1)];
  await exec('git', ['archive', '--output', `${dir}/src.tar`, `${commit}:clients/js/src`], { cwd: root });
  await exec('tar', ['-xf', 'src.tar'], { cwd: dir });
  symlinkSync(`${packageDir}node_modules`, `${dir}/node_modules`);
  const contents = modules.map((name) => `export * from './${name}.ts';`).join('');
  const outfile = `${dir}/release.mjs`;
  await build({
    stdin: { contents, resolveDir: dir },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
  });
  return import(pathToFileURL(outfile));
}
