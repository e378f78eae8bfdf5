// The commands of docs/commands/idempotency.md that this package sends, on records in memory.
import type { Clock } from '../clock.js';
import { newToken } from '../commands.js';

/** Each character is one byte. */
type Word = string;
export type Response = Word | number | null | Response[];

interface Claim {
  type: 'DEDUP';
  state: 'claimed' | 'accepted' | 'released';
  token: Word;
  fence: number;
  fingerprint: Word;
  attempt: Word;
  label: Word;
  hold: boolean;
  claimedAt: number;
  /** When the lease ends, or when the claim was accepted or released. The retention counts from here. */
  endsAt: number;
  retainMs: number;
  result?: Word;
}

interface Strict {
  type: 'IDEM';
  fingerprint: Word;
  owner: Word;
  begunAt: number;
  expiresAt: number;
  result?: Word;
}

/** `fullAt` is when the whole limit is available again, in units of 1 / `limit` milliseconds. */
type Entry =
  | Claim
  | Strict
  | { type: 'NOTE'; expiresAt: number; text: Word }
  | { type: 'ONCE'; expiresAt: number }
  | { type: 'LIMIT'; expiresAt: number; fullAt: bigint; limit: bigint };

const dayMs = 86_400_000;

const expiryOf = (entry: Entry): number => (entry.type === 'DEDUP' ? entry.endsAt + entry.retainMs : entry.expiresAt);

/** Throws errors with the text of an error reply, as a Redis client does. */
export class MemoryServer {
  readonly #entries = new Map<Word, Entry>();
  #fence = 0;
  /** The time of the command that runs. */
  #now = 0;

  constructor(readonly clock: Clock) {}

  execute([name, key = '', ...args]: Word[]): Response {
    this.#now = Math.floor(this.clock.now());
    const [action = '', ...rest] = args;
    if (name === 'DEDUP' && key === 'SCAN' && /^\d+$/.test(action))
      return ['0', this.#unknownKeys(parseOptions(rest).MATCH)];
    switch (name === 'DEDUP' || name === 'IDEM' ? `${name} ${action}` : name) {
      case 'DEDUP CLAIM':
        return this.#claim(key, rest);
      case 'DEDUP ACCEPT':
      case 'DEDUP ABANDON':
      case 'DEDUP RENEW':
        return this.#asOwner(key, action, rest);
      case 'DEDUP INFO':
        return this.#claimInfo(key, rest.length > 0);
      case 'IDEM BEGIN':
      case 'IDEM AWAIT':
      case 'IDEM OWNS':
      case 'IDEM COMPLETE':
        return this.#strict(key, action, rest);
      case 'IDEM INFO':
        return this.#strictInfo(key, rest.length > 0);
      case 'GET': // a strict release sends this and DELEX, and compares the owner
        return (key.includes('\xff') ? this.#find(key, 'NOTE')?.text : this.#find(key, 'IDEM')?.owner) ?? null;
      case 'DELEX':
        return Number(this.#find(key, 'IDEM')?.owner === rest[0] && this.#entries.delete(key));
      case 'SET':
        return this.#note(key, action, parseOptions(rest));
      case 'ONCE':
        return this.#once(key, integer(action, 1, 366 * dayMs));
      case 'LIMIT':
        return this.#limit(
          key,
          BigInt(integer(action, 1, 1e9)),
          BigInt(integer(rest[0], 1, 366 * dayMs)),
          BigInt(integer(rest[1], 0, 1e9)),
        );
      default:
        throw new Error(`ERR A MemoryStore does not have ${name === 'IDEM' ? `IDEM ${action}` : name}. Use a server`);
    }
  }

  #find<T extends Entry['type']>(key: Word, type: T): Extract<Entry, { type: T }> | undefined {
    const entry = this.#entries.get(key);
    if (!entry || expiryOf(entry) <= this.#now) return void this.#entries.delete(key);
    if (entry.type !== type) throw new Error(`BADRECORD The key has a record of ${entry.type}, not of ${type}`);
    return entry as Extract<Entry, { type: T }>;
  }

  #stateOf({ state, hold, endsAt }: Claim): Claim['state'] | 'unknown' {
    return state === 'claimed' && hold && endsAt <= this.#now ? 'unknown' : state;
  }

  /** The pattern is an escaped prefix and a star. */
  #unknownKeys(pattern = '*'): Word[] {
    const prefix = pattern.slice(0, -1).replace(/\\(.)/gs, '$1');
    const isUnknown = (entry: Entry) => entry.type === 'DEDUP' && this.#stateOf(entry) === 'unknown';
    return [...this.#entries].filter(([key, entry]) => key.startsWith(prefix) && isUnknown(entry)).map(([key]) => key);
  }

  #note(key: Word, text: Word, options: Record<Word, Word | undefined>): Response {
    if ('NX' in options && this.#find(key, 'NOTE')) return null;
    this.#entries.set(key, { type: 'NOTE', text, expiresAt: this.#now + Number(options.PX) });
    return 'OK';
  }

  #claim(key: Word, [lease, ...rest]: Word[]): Response {
    const options = parseOptions(rest);
    const endsAt = this.#now + integer(lease, 1, 7 * dayMs);
    const retainMs = integer(options.RETAIN ?? 7 * dayMs, 1, 30 * dayMs);
    const old = this.#find(key, 'DEDUP');
    const { FINGERPRINT: fingerprint = old?.fingerprint ?? '', ATTEMPT: attempt = '', LABEL: label = '' } = options;
    if (old?.fingerprint && old.fingerprint !== fingerprint) return ['conflict'];
    if (old?.state === 'accepted') return old.result === undefined ? ['duplicate'] : ['duplicate', old.result];
    if (old?.attempt === attempt) {
      if (old.state === 'released') throw new Error('STALE This attempt has abandoned its claim');
      old.endsAt = endsAt;
      return ['claimed', old.token, old.fence];
    }
    if (old?.state === 'claimed' && old.endsAt > this.#now) return ['inflight', old.endsAt - this.#now];
    if (old && this.#stateOf(old) === 'unknown') return ['unknown'];
    const [token, fence, hold, claimedAt] = [newToken(), ++this.#fence, 'HOLD' in options, this.#now];
    this.#entries.set(key, {
      type: 'DEDUP',
      state: 'claimed',
      token,
      fence,
      fingerprint,
      attempt,
      label,
      hold,
      claimedAt,
      endsAt,
      retainMs,
    });
    return ['claimed', token, fence];
  }

  #asOwner(key: Word, action: Word, [token, ...rest]: Word[]): Response {
    const claim = this.#find(key, 'DEDUP');
    if (
      !claim ||
      claim.token !== token ||
      claim.state === 'released' ||
      (claim.state === 'accepted' && action === 'RENEW')
    ) {
      throw new Error('STALE The token does not hold this claim');
    }
    if (claim.state === 'accepted') throw new Error('SETTLED The token has accepted this claim already');
    if (action === 'RENEW') {
      claim.endsAt = this.#now + integer(rest[0], 1, 7 * dayMs);
      return 1;
    }
    const options = parseOptions(rest);
    if ('RECONCILED' in options && this.#stateOf(claim) !== 'unknown')
      throw new Error('STALE The outcome of this claim is not unknown');
    if ('FORGET' in options) claim.fingerprint = '';
    claim.state = action === 'ACCEPT' ? 'accepted' : 'released';
    [claim.result, claim.endsAt, claim.retainMs] = [
      options.RESULT,
      this.#now,
      Number(options.RETAIN ?? claim.retainMs),
    ];
    return 1;
  }

  #claimInfo(key: Word, withTokens: boolean): Response {
    const claim = this.#find(key, 'DEDUP');
    if (!claim || (claim.state === 'released' && !claim.fingerprint && !withTokens)) return null;
    const { state, token, fence, fingerprint, attempt, label, hold, claimedAt, endsAt, retainMs, result } = claim;
    return fields({
      state: this.#stateOf(claim),
      fence,
      lease_ms: Math.max(endsAt - this.#now, 0),
      accepted_at: state === 'accepted' ? endsAt : 0,
      retain_ms: retainMs,
      ttl_ms: expiryOf(claim) - this.#now,
      age_ms: this.#now - (state === 'claimed' ? claimedAt : endsAt),
      hold: Number(hold),
      claimed_at: claimedAt,
      label,
      result_bytes: result?.length ?? -1,
      ...(withTokens && { token, fingerprint, attempt: state === 'accepted' ? '' : attempt, result }),
    });
  }

  /** `last` is the TTL of BEGIN, or the result of COMPLETE. */
  #strict(key: Word, action: Word, [fingerprint = '', owner = '', last]: Word[]): Response {
    const ttlMs = action === 'BEGIN' ? integer(last, 1, 7 * dayMs) : 0;
    const record = this.#find(key, 'IDEM');
    const isOwner = record?.fingerprint === fingerprint && record.owner === owner;
    if (action === 'OWNS') return Number(isOwner && record.result === undefined);
    if (action === 'COMPLETE') return Number(isOwner && (record.result ??= last) === last);
    if (record && record.fingerprint !== fingerprint) return ['conflict'];
    if (record) return record.result === undefined ? ['pending'] : ['completed', record.result];
    if (action === 'AWAIT') return ['missing'];
    this.#entries.set(key, { type: 'IDEM', fingerprint, owner, begunAt: this.#now, expiresAt: this.#now + ttlMs });
    return ['acquired'];
  }

  #strictInfo(key: Word, withTokens: boolean): Response {
    const record = this.#find(key, 'IDEM');
    if (!record) return null;
    const { fingerprint, owner, begunAt, expiresAt, result } = record;
    return fields({
      state: result === undefined ? 'pending' : 'completed',
      age_ms: this.#now - begunAt,
      ttl_ms: expiresAt - this.#now,
      record_bytes: fingerprint.length + owner.length + (result?.length ?? 0) + 11,
      result_bytes: result?.length ?? 0,
      ...(withTokens && { fingerprint, owner }),
    });
  }

  #once(key: Word, ttlMs: number): Response {
    if (this.#find(key, 'ONCE')) return 0;
    this.#entries.set(key, { type: 'ONCE', expiresAt: this.#now + ttlMs });
    return 1;
  }

  #limit(key: Word, limit: bigint, windowMs: bigint, cost: bigint): Response {
    const [old, now, window] = [this.#find(key, 'LIMIT'), BigInt(this.#now) * limit, windowMs * limit];
    const toMs = (units: bigint) => Number((units + limit - 1n) / limit);
    const before = old ? (old.fullAt * limit) / old.limit - now : 0n;
    const wanted = before + cost * windowMs;
    const isAllowed = wanted <= window;
    const spent = isAllowed ? wanted : before;
    if (spent > before)
      this.#entries.set(key, { type: 'LIMIT', expiresAt: this.#now + toMs(spent), fullAt: now + spent, limit });
    const retryAfterMs = isAllowed ? 0 : cost > limit ? -1 : toMs(wanted - window);
    return [Number(isAllowed), Math.max(Number((window - spent) / windowMs), 0), retryAfterMs, toMs(spent)];
  }
}

function integer(word: Word | number | undefined, min: number, max: number): number {
  const value = /^\d+$/.test(String(word)) ? Number(word) : NaN;
  if (!(value >= min && value <= max)) throw new Error(`ERR ${word} is not an integer from ${min} to ${max}`);
  return value;
}

function parseOptions(words: Word[]): Record<Word, Word | undefined> {
  const options: Record<Word, Word | undefined> = {};
  for (let name; (name = words.shift());)
    options[name] = ['HOLD', 'RECONCILED', 'FORGET', 'NX'].includes(name) ? '' : words.shift();
  return options;
}

const fields = (all: Record<string, Response | undefined>): Response =>
  Object.entries(all).flatMap(([name, value]) => (value === undefined ? [] : [name, value]));
