// The note that tells an operator why an outcome is unknown.
import { hostname } from 'node:os';
import { claimRetentionMs, type OperationOptions } from './settings.js';
import type { Notes } from './store.js';

export interface Cause {
  kind: 'error' | 'declared' | 'status';
  error?: unknown;
  status?: number;
}

/** It stores only the class of an error, because the message could have personal data. It never throws. */
export async function writeCause(
  store: Notes,
  options: OperationOptions,
  fence: number,
  { kind, error, status }: Cause,
): Promise<void> {
  try {
    const detail =
      error instanceof DOMException
        ? error.name
        : error instanceof Error
          ? error.constructor.name
          : String(status ?? '');
    const note = { at_ms: Date.now(), fence, kind, detail, host: hostname() };
    await store.writeNote(options, 'failure', JSON.stringify(note), claimRetentionMs(options));
  } catch {
    // The note is only a hint, and the user may lack the permission.
  }
}
