import { randomUUID } from 'node:crypto';
import { type Argument, Connection } from './connection.js';
import type { Copies } from './copies.js';
import { hasCode, ServerError } from './errors.js';
import type { Bytes, RedisLike } from './library.js';
import { checkNames } from './options.js';

export type Begun =
  { state: 'acquired'; owner: string } | { state: 'pending' | 'conflict' } | { state: 'completed'; result: Buffer };

export type Claim =
  | { state: 'claimed'; token: string; fence: number }
  | { state: 'inflight'; remainingMs: number }
  | { state: 'duplicate'; result?: Buffer }
  | { state: 'conflict' | 'unknown' };

export interface ClaimOptions {
  retainMs?: number;
  fingerprint?: Bytes;
  /** Nobody takes over when the lease ends. */
  hold?: boolean;
  label?: string;
}

export interface Limit {
  allowed: boolean;
  remaining: number;
  /** -1 if the cost is above the limit. */
  retryAfterMs: number;
  resetMs: number;
}

/** The fields of `INFO`, by the server's names. */
export type Info = Record<string, string | number>;

/** 32 hexadecimal digits with 122 random bits. Node buffers the randomness of UUIDs, so this needs no system call. */
export const newToken = (): string => randomUUID().replaceAll('-', '');

/** The secret of an IDEM attempt, and then a label for operators. */
export const ownerOf = (attemptId: string, label: string): string =>
  `v${attemptId.slice(1)} ${cut(label, 95)}`.trimEnd();

/** Cuts text between characters. */
export function cut(text: string, maxBytes: number): string {
  if (Buffer.byteLength(text) <= maxBytes) return text;
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read);
}

export async function sendBegin(
  to: Connection,
  copies: Copies,
  key: Bytes,
  fingerprint: Bytes,
  owner: string,
  ttlMs: number,
): Promise<Begun> {
  const reply = await to.sendRevocable(copies, 'IDEM', key, 'BEGIN', fingerprint, owner, ttlMs);
  const [word, result] = reply as [Bytes, Buffer];
  const state = String(word) as Begun['state'];
  // ioredis sends a command again without telling us, so any `pending` may be the answer to our own BEGIN.
  if (state === 'acquired' || (state === 'pending' && Number(await to.send('IDEM', key, 'OWNS', fingerprint, owner)))) {
    return { state: 'acquired', owner };
  }
  return state === 'completed' ? { state, result } : { state };
}

export async function sendClaim(
  to: Connection,
  copies: Copies,
  key: Bytes,
  leaseMs: number,
  attempt: string,
  options: ClaimOptions,
  graceMs?: number,
): Promise<Claim | { state: 'lapsed' }> {
  const args: Argument[] = ['CLAIM', leaseMs];
  if (options.retainMs !== undefined) args.push('RETAIN', options.retainMs);
  if (options.fingerprint !== undefined) args.push('FINGERPRINT', options.fingerprint);
  args.push('ATTEMPT', attempt);
  if (options.label) args.push('LABEL', cut(options.label, 512));
  if (options.hold) args.push('HOLD');
  if (graceMs) args.push('GRACE', graceMs);
  const [word, first, second] = (await to.sendRevocable(copies, 'DEDUP', key, ...args)) as [Bytes, unknown, unknown];
  const state = String(word) as Claim['state'] | 'lapsed';
  if (state === 'claimed') return { state, token: String(first), fence: Number(second) };
  if (state === 'inflight') return { state, remainingMs: Number(first) };
  return state === 'duplicate' && Buffer.isBuffer(first) ? { state, result: first } : { state };
}

/** Sends ACCEPT, ABANDON or RENEW. */
export async function sendAsOwner(
  to: Connection,
  key: Bytes,
  action: string,
  ...args: Argument[]
): Promise<'done' | 'settled' | 'stale'> {
  try {
    await to.send('DEDUP', key, action, ...args);
    return 'done';
  } catch (error) {
    if (hasCode(error, 'SETTLED')) return 'settled';
    if (hasCode(error, 'STALE')) return 'stale';
    throw error;
  }
}

/** Returns the fields of INFO, with texts as Buffers. */
export async function sendRawInfo(
  to: Connection,
  name: string,
  key: Bytes,
  ...args: string[]
): Promise<Map<string, Buffer | number> | null> {
  const reply = (await to.send(name, key, 'INFO', ...args)) as object | null;
  if (reply === null) return null;
  const flat: unknown[] = Array.isArray(reply) ? reply : Object.entries(reply).flat();
  const fields = new Map<string, Buffer | number>();
  for (let i = 0; i < flat.length; i += 2) fields.set(String(flat[i]), flat[i + 1] as Buffer | number);
  return fields;
}

export async function sendInfo(to: Connection, name: string, key: Bytes): Promise<Info | null> {
  const fields = await sendRawInfo(to, name, key);
  return (
    fields &&
    Object.fromEntries([...fields].map(([field, value]) => [field, typeof value === 'number' ? value : String(value)]))
  );
}

/**
 * The server's commands. All but `once` and `limit` are sent again after a lost reply or a change of the leader.
 * Nothing here blocks the connection, because your program shares it.
 */
export class Commands {
  /** @internal */
  readonly connection: Connection;

  constructor(
    redis: RedisLike,
    readonly storeTimeoutMs = 5000,
  ) {
    this.connection = new Connection(redis);
  }

  async #retry<T>(key: Bytes, call: (to: Connection, copies: Copies) => Promise<T>): Promise<T> {
    return this.connection.retry(
      (copies) => call(this.connection, copies),
      this.storeTimeoutMs,
      this.connection.prefixed(key),
    );
  }

  #sendOnce(name: string, key: Bytes, ...args: Argument[]): Promise<unknown> {
    const to = this.connection;
    return to.callOnce(() => to.send(name, key, ...args), this.storeTimeoutMs, to.prefixed(key));
  }

  /** `IDEM BEGIN` with a new owner. After `acquired`, run the operation, and pass the owner to `idemComplete`. */
  idemBegin(key: Bytes, fingerprint: Bytes, ttlMs: number, label = ''): Promise<Begun> {
    const owner = ownerOf(newToken(), label);
    return this.#retry(key, (to, copies) => sendBegin(to, copies, key, fingerprint, owner, ttlMs));
  }

  /** Returns false if the record is gone, is another owner's, or has another result. */
  async idemComplete(key: Bytes, fingerprint: Bytes, owner: string, result: Bytes): Promise<boolean> {
    return Number(await this.#retry(key, (to) => to.send('IDEM', key, 'COMPLETE', fingerprint, owner, result))) === 1;
  }

  idemInfo(key: Bytes): Promise<Info | null> {
    return this.#retry(key, (to) => sendInfo(to, 'IDEM', key));
  }

  /**
   * Runs a write once for this key, and returns its first reply. Bulk strings in the reply are Buffers.
   * With a `keyPrefix`, it costs one more round trip to find the keys of the command.
   */
  idemRun(key: Bytes, ttlMs: number, command: Argument[]): Promise<unknown> {
    return this.#retry(key, async (to) => {
      const keys = to.keyPrefix.length > 0 ? await keyPositions(to, to.prefixed(key), command) : [];
      const words = command.map((word, i) => (keys.includes(i) ? to.prefixed(bytesOf(word)) : word));
      return to.send('IDEM', key, 'RUN', ttlMs, ...words);
    });
  }

  async dedupClaim(key: Bytes, leaseMs: number, options: ClaimOptions = {}): Promise<Claim> {
    checkNames(options, ['retainMs', 'fingerprint', 'hold', 'label'], 'warn');
    const attempt = newToken();
    // Only a claim with GRACE can be told `lapsed`.
    return this.#retry(key, (to, copies) => sendClaim(to, copies, key, leaseMs, attempt, options) as Promise<Claim>);
  }

  /** Returns false if the claim was lost. `retainMs` replaces that of the claim, and can be up to 400 days. */
  async dedupAccept(key: Bytes, token: string, result?: Bytes, options: { retainMs?: number } = {}): Promise<boolean> {
    checkNames(options, ['retainMs'], 'warn');
    const args: Argument[] = result === undefined ? [] : ['RESULT', result];
    if (options.retainMs !== undefined) args.push('RETAIN', options.retainMs);
    return (await this.#retry(key, (to) => sendAsOwner(to, key, 'ACCEPT', token, ...args))) !== 'stale';
  }

  /** Returns false if the claim was lost. */
  async dedupRenew(key: Bytes, token: string, leaseMs: number): Promise<boolean> {
    return (await this.#retry(key, (to) => sendAsOwner(to, key, 'RENEW', token, leaseMs))) === 'done';
  }

  /** Afterwards the token does not hold the claim. After a lost reply, nobody can tell whether it did before. */
  async dedupAbandon(key: Bytes, token: string): Promise<void> {
    await this.#retry(key, (to) => sendAsOwner(to, key, 'ABANDON', token));
  }

  dedupInfo(key: Bytes): Promise<Info | null> {
    return this.#retry(key, (to) => sendInfo(to, 'DEDUP', key));
  }

  /** Returns true to the first caller. If its reply is lost, nobody gets true. */
  async once(key: Bytes, ttlMs: number): Promise<boolean> {
    return Number(await this.#sendOnce('ONCE', key, ttlMs)) === 1;
  }

  /** Spends `cost` of `limit` units in each window. After a lost reply, ioredis may spend them twice. */
  async limit(key: Bytes, limit: number, windowMs: number, cost = 1): Promise<Limit> {
    const reply = (await this.#sendOnce('LIMIT', key, limit, windowMs, cost)) as unknown[];
    const [allowed, remaining, retryAfterMs, resetMs] = reply.map(Number) as [number, number, number, number];
    return { allowed: allowed === 1, remaining, retryAfterMs, resetMs };
  }
}

const bytesOf = (word: Argument): Bytes => (typeof word === 'number' ? String(word) : word);

/** Asks the server which arguments of a command are keys. */
async function keyPositions(to: Connection, route: Bytes, command: Argument[]): Promise<number[]> {
  const keysOf = (words: Argument[]) =>
    (to.sendTo(route, ['COMMAND', 'GETKEYS', ...words]) as Promise<Buffer[]>).catch((error: unknown) => {
      if (error instanceof ServerError && /^ERR (Invalid|The command has no key)/.test(error.message)) return [];
      throw error;
    });
  const has = (keys: Buffer[], word: Argument) => keys.some((key) => key.equals(Buffer.from(bytesOf(word))));
  const keys = await keysOf(command);
  const positions = command.flatMap((word, i) => (i > 0 && has(keys, word) ? [i] : []));
  if (positions.length === keys.length) return positions;
  // A value equals a key, as in SET a a. So ask about each place with a name that occurs only there.
  const marker = newToken();
  const answers = await Promise.all(positions.map((i) => keysOf(command.with(i, marker))));
  return positions.filter((_, n) => has(answers[n] ?? [], marker));
}
