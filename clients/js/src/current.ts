import { AsyncLocalStorage } from 'node:async_hooks';
import type { Operation } from './attempt.js';

/** Only `withOperation` of the tests sets this. */
export const testOperation = new AsyncLocalStorage<Operation>();

/** Is called when an operation begins. Only the adapter for NestJS sets this, while it watches a mutation. */
export const onBegin = new AsyncLocalStorage<() => void>();
