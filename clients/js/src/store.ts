import type { OperationOptions } from './settings.js';

/** After `no-reply`, the call may have taken effect. After `refused` it has not. After `broken`, no retry can help. */
export type Failure = 'no-reply' | 'refused' | 'broken';

export interface Reply {
  kind:
    | 'granted'
    | 'conflict'
    | 'absent'
    | 'released'
    | 'running'
    | 'lapsed' // the lease has ended, and its owner has a grace period to renew it
    | 'unknown'
    | 'done'
    | 'nothing-done'
    | 'ok'
    | 'stale'
    | Failure;
  /** The connection has sent the call more than once, so another copy may still arrive. */
  retried?: boolean;
  /** Only a look has these. */
  mine?: boolean;
  unknownForMs?: number;
}

export interface Call {
  /** 32 random hexadecimal digits. Claims with the same id are copies of one claim. */
  attemptId: string;
  limitMs: number;
  /** A look must return the result, even if that costs another command. */
  withResult?: boolean;
  /** Set when nobody waits for the answer any longer. The store must not send the call again. */
  dropped?: boolean;
}

export interface Answer extends Reply {
  /** Why the call has failed. */
  error?: unknown;
  token?: string;
  fence?: number;
  result?: Buffer;
  /** Only a look has these. */
  label?: string;
  fingerprint?: string;
  startedMs?: number;
  ttlMs?: number;
}

/** What a reconciler has said. `detail` is for the operator, and `error` for the caller. */
export type Finding = ({ kind: 'done'; result: Buffer } | { kind: 'nothing-done' | 'unknown' }) & {
  detail?: string;
  error?: unknown;
};

/** Keeps the records of operations. Each call is safe to retry, and reports a failure in its answer instead of throwing. */
export interface Store {
  /** No call can succeed any longer. */
  readonly closed: boolean;
  /** Answers `granted`, also to a later copy of the same claim, or `running`, `lapsed`, `unknown`, `done` or `conflict`. */
  claim(options: OperationOptions, call: Call): Promise<Answer>;
  /** Returns the record whatever its fingerprint is, and writes nothing. */
  look(options: OperationOptions, call: Call): Promise<Answer>;
  /** Starts the lease again. This call and those below answer `ok` or `stale`. */
  renew(options: OperationOptions, call: Call, own: Answer): Promise<Answer>;
  /** Stores the result that every later attempt gets. */
  complete(options: OperationOptions, call: Call, own: Answer, result: Buffer): Promise<Answer>;
  /** Lets the next attempt run, with `forgets` whatever its fingerprint is. */
  release(options: OperationOptions, call: Call, own: Answer, forgets?: boolean): Promise<Answer>;
  /** Ends a held lease at once, which leaves the outcome unknown. */
  fail(options: OperationOptions, call: Call, own: Answer): Promise<Answer>;
  /** Applies what the reconciler has found, but only if the outcome of the claim that was seen is still unknown. */
  resolve(options: OperationOptions, call: Call, seen: Answer, finding: Finding): Promise<Answer>;
}

/** What reconciling in the background needs besides. These calls throw if they fail. */
export interface Notes {
  /** The keys with this prefix whose outcome is unknown. */
  unknownKeys(prefix: string, limitMs: number): AsyncIterable<string>;
  /** A note is a text beside the record of an operation. With `onlyNew`, it returns false if the note exists. */
  writeNote(options: OperationOptions, name: string, text: string, ttlMs: number, onlyNew?: boolean): Promise<boolean>;
  readNote(options: OperationOptions, name: string): Promise<string | undefined>;
}
