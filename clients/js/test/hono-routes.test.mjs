// Hono's middleware protects PUT and DELETE on its own route, however the program is built.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { build } from 'esbuild';
import * as vite from 'vite';
import { exec, isBefore, packageDir, tempDir } from './kit.mjs';

const source = `${packageDir}test/testdata/hono-routes.mjs`;

async function bundle(name, options) {
  const outfile = `${tempDir()}/${name}`;
  await build({ entryPoints: [source], outfile, bundle: true, platform: 'node', logLevel: 'error', ...options });
  return outfile;
}

/** Vite stops at a module that a package does not export. Hono before 4.8 does not export this one. */
const withoutHelper = {
  name: 'without hono/route',
  enforce: 'pre',
  resolveId: (id) => assert.notEqual(id, 'hono/route', 'Vite could not build this with Hono 4.7'),
};

async function bundleWithVite(format, name) {
  const outDir = tempDir();
  await vite.build({
    root: packageDir,
    configFile: false,
    logLevel: 'error',
    plugins: isBefore('hono', '4.8.0') ? [] : [withoutHelper],
    ssr: { noExternal: ['hono', '@hapaxkv/client'] },
    build: {
      ssr: source,
      outDir,
      commonjsOptions: { include: [/node_modules|dist/] }, // here, our package is not in node_modules
      rollupOptions: { output: { format, entryFileNames: name } },
    },
  });
  return `${outDir}/${name}`;
}

const asModule = {
  format: 'esm',
  banner: { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" },
};
const programs = {
  'not bundled': () => source,
  'bundled for CommonJS': () => bundle('program.cjs'),
  'bundled as an ES module': () => bundle('program.mjs', asModule),
  'if hono/route cannot be found': () => bundle('program.cjs', { external: ['hono/route'] }),
  'bundled by Vite for CommonJS': () => bundleWithVite('cjs', 'program.cjs'),
  'bundled by Vite as an ES module': () => bundleWithVite('es', 'program.mjs'),
};

describe('PUT and DELETE run once on their route', { concurrency: 2 }, () => {
  for (const [how, programOf] of Object.entries(programs)) {
    test(how, async () => {
      const program = await programOf();
      // Before 4.8, matchedRoutes was Hono's only way to the route.
      for (const property of isBefore('hono', '4.8.0') ? ['as it is'] : ['as it is', 'hidden']) {
        const { stdout } = await exec(process.execPath, [program, property]);
        const want = { 'PUT /route/1': 1, 'DELETE /route/1': 1, 'PUT /child/1': 1, 'PUT /all/1': 2 };
        assert.deepEqual(JSON.parse(stdout), want, `matchedRoutes is ${property}`);
      }
    });
  }
});
