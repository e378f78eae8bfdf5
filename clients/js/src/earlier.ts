// Finds the records of v0.3, which gave some operations another id or another fingerprint.
import type { Attempt, Refusal } from './attempt.js';
import type { Runner } from './runner.js';
import type { OperationOptions } from './settings.js';

/** Up to v0.14, an operation left an upgrade mark with this label and result at its older id. */
const markLabel = 'upgrade mark: ';
const markResult = Buffer.from('hapax-httpidem-moved-v1');

/** Begins the label of a request whose key middleware has changed. Its id can be the older id of another request. */
export const changedKeyLabel = 'changed key: ';

/** Reports whether the operation has its record at the older id. An upgrade mark, finished or not, is none. */
export async function hasOlderRecord(runner: Runner, own: OperationOptions, older: OperationOptions): Promise<boolean> {
  if (older.key === own.key) return false;
  const runsHere = runner.guarded(older.key);
  if (runsHere && isEarlier(runsHere.label)) return true;
  const record = await runner.look(older);
  // A mark that a server of v0.2 has stored has no label.
  return record !== undefined && isEarlier(record.label) && !record.result?.equals(markResult);
}

const isEarlier = (label = ''): boolean => !label.startsWith(markLabel) && !label.startsWith(changedKeyLabel);

/** Begins an operation, and after a conflict tries the fingerprint that an earlier release gave it. */
export async function beginOrOlder(
  runner: Runner,
  options: OperationOptions,
  olderFingerprint: string,
  callerLeft?: () => boolean,
): Promise<[Attempt | Refusal, OperationOptions]> {
  const answer = await runner.begin(options, callerLeft);
  if (answer.state !== 'conflict' || olderFingerprint === options.fingerprint) return [answer, options];
  const older = { ...options, fingerprint: olderFingerprint };
  return [await runner.begin(older, callerLeft), older];
}
