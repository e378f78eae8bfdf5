// Finds the records of v0.3, which gave some operations another id or another fingerprint.
import type { Attempt, Refusal } from './attempt.js';
import { StoreUnavailableError } from './errors.js';
import type { Runner } from './runner.js';
import { detailsOf, type OperationOptions } from './settings.js';
import type { Answer } from './store.js';

const markLabel = 'upgrade mark: ';

/** No release can replay this result, so an older instance answers 503. */
export const markResult = Buffer.from('hapax-httpidem-moved-v1');

/** Another request begins the mark, this one finishes it, and sees it finished. */
const markRounds = 3;

/** Begins the label of a request whose key middleware has changed. Its id can be the older id of another request. */
export const changedKeyLabel = 'changed key: ';

/**
 * Returns `older` if an earlier release has a record there, and otherwise `options`. With `mark`, it then leaves an
 * upgrade mark at the older id, so that an older instance does not run a retry again during a rolling upgrade.
 */
export async function chooseId(
  runner: Runner,
  options: OperationOptions,
  older: OperationOptions,
  mark: boolean,
): Promise<OperationOptions> {
  if (older.key === options.key) return options;
  for (let round = 0; ; round++) {
    const runsHere = runner.guarded(older.key);
    if (runsHere && isEarlier(runsHere.label)) return older;
    const record = await runner.look(older);
    if (record?.result?.equals(markResult)) return options; // a server of v0.2 keeps no label
    if (record && isEarlier(record.label)) return older;
    if (!mark || (record && stopsOlderInstances(record, older))) return options;
    if (round === markRounds)
      throw new StoreUnavailableError(
        `The upgrade mark for the operation ${options.id} could not be written`,
        detailsOf(options),
      );
    // If another request is quicker, it may be one of an older instance. So read again.
    if (await writeMark(runner, older, record, options.id)) return options;
  }
}

const isMark = (label = ''): boolean => label.startsWith(markLabel);

const isEarlier = (label = ''): boolean => !isMark(label) && !label.startsWith(changedKeyLabel);

/** A mark without its result can still be released. The record of another operation counts unless it is free. */
const stopsOlderInstances = ({ kind, label, leaseLeftMs = 0 }: Answer, { mode }: OperationOptions): boolean =>
  kind === 'done' || (!isMark(label) && (kind === 'unknown' || leaseLeftMs > 0 || mode === 'strict'));

/** Returns true if this request has claimed and completed the mark. */
async function writeMark(
  runner: Runner,
  older: OperationOptions,
  seen: Answer | undefined,
  id: string,
): Promise<boolean> {
  const fingerprint = seen?.fingerprint || older.fingerprint;
  const options = {
    ...older,
    fingerprint,
    label: `${markLabel}the operation is ${id}`,
    waitMs: 0,
    unknownRetentionMs: 0,
    reconciler: undefined,
  };
  if (seen && isMark(seen.label) && seen.kind !== 'released') {
    // Its writer may have died. The next look shows whether this call has worked.
    await runner.track(
      runner.store.complete(options, { attemptId: '', limitMs: options.storeTimeoutMs }, seen, markResult),
    );
    return false;
  }
  const answer = await runner.begin(options);
  if (answer.state === 'owned') await answer.complete(markResult);
  return answer.state === 'owned';
}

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
