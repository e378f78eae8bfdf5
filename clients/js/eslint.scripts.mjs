// The rules of tools/lint-scripts.sh, for files outside this package. They are here because ESLint's packages are.
import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import ts from 'typescript-eslint';

const readonly = (names) => Object.fromEntries(names.map((name) => [name, 'readonly']));

export default defineConfig(
  js.configs.recommended,
  { languageOptions: { globals: readonly(Object.getOwnPropertyNames(globalThis)) } },
  {
    files: ['**/*.{js,cjs}'],
    languageOptions: { globals: readonly(['require', 'module', 'exports', '__dirname', '__filename']) },
  },
  { files: ['**/*.{ts,cts,mts}'], extends: [ts.configs.recommended] },
  { files: ['internal/app/console/**'], rules: { 'no-undef': 'off' } }, // it has a browser's globals
);
