import { setTimeout as sleep } from 'node:timers/promises';
import { Copies } from './copies.js';
import { ServerError, StoreUnavailableError, transientCodes } from './errors.js';
import { Groups } from './groups.js';
import { type Bytes, isErrorReply, Library, type RedisLike } from './library.js';

export type Argument = Bytes | number;

/** Limits one try, so that a dead connection does not use up the grace period that owners get after an outage. */
const oneTryMs = 5000;

export const needsCluster =
  'This node has only a part of the keys, or does not lead. Give Hapax a cluster client: new Cluster() of ioredis, or createCluster() of node-redis';

/** Sends commands through the user's Redis client, and retries those that are safe to retry. */
export class Connection {
  readonly #library: Library;
  readonly groups: Groups;
  readonly keyPrefix: Bytes;

  constructor(redis: RedisLike) {
    this.#library = new Library(redis);
    this.groups = new Groups(this.#library);
    this.keyPrefix = this.#library.keyPrefix;
  }

  /** Neither library knows where our commands have their key, so neither adds its `keyPrefix`. */
  prefixed(key: Bytes): Bytes {
    if (typeof key === 'string' ? !key.isWellFormed() : !Buffer.isBuffer(key)) {
      throw new TypeError('A key must be Unicode text or a Buffer');
    }
    if (typeof key === 'string' && typeof this.keyPrefix === 'string') return this.keyPrefix + key;
    return Buffer.concat([Buffer.from(this.keyPrefix), Buffer.from(key)]);
  }

  /** Sends `name key args…`. Strings in the reply are Buffers. */
  send(name: string, key: Bytes, ...args: Argument[]): Promise<unknown> {
    const full = this.prefixed(key);
    return this.sendTo(full, [name, full, ...args]);
  }

  /** Sends a claim, as `send` does. `copies` comes from `retry`. */
  sendRevocable(copies: Copies, name: string, key: Bytes, ...args: Argument[]): Promise<unknown> {
    const full = this.prefixed(key);
    return this.sendTo(full, [name, full, ...args], copies);
  }

  /** Sends a command as it is, to the node that has `key`. */
  async sendTo(key: Bytes, command: Argument[], copies?: Copies): Promise<unknown> {
    try {
      return await this.groups.of(key).send(key, command.map(toWord), copies);
    } catch (error) {
      // Without `cause`: ioredis puts the arguments into its errors, and tokens and results must stay out of logs.
      throw isErrorReply(error) ? new ServerError(withHint(error.message)) : error;
    }
  }

  get isCluster(): boolean {
    return this.#library.isCluster;
  }

  get closed(): boolean {
    return this.#library.closed;
  }

  /**
   * Calls `call` until it succeeds, fails for good, or `timeoutMs` has passed. It goes to the node of `fullKey`.
   * Afterwards, the Redis client sends none of the `copies` that it still has.
   */
  async retry<T>(
    call: (copies: Copies) => Promise<T>,
    timeoutMs: number,
    fullKey: Bytes,
    isRetryable = isTransient,
  ): Promise<T> {
    const countdown = new Countdown(timeoutMs);
    let reason = 'the Redis client is not connected';
    const tries: Promise<T>[] = [];
    const copies = new Copies();
    let hasFailed = false;
    try {
      for (let pauseMs = 5; ; pauseMs = Math.min(2 * pauseMs, 500)) {
        try {
          const failover = this.groups.of(fullKey);
          const [library, endMs] = [failover.current, countdown.leftMs - oneTryMs];
          if (failover.ready())
            return await countdown.limit(
              orEarlier(call(copies), tries),
              () => countdown.leftMs <= endMs || failover.current !== library || this.closed,
            );
        } catch (error) {
          hasFailed = true;
          if (!isRetryable(error)) throw error;
          reason = error instanceof Error ? error.message : String(error);
        }
        if (countdown.leftMs > 0 && !this.closed) await countdown.sleep(pauseMs);
        if (countdown.leftMs <= 0 || this.closed)
          throw new StoreUnavailableError(`The store is unavailable: ${reason}`);
      }
    } finally {
      if (hasFailed) copies.revoke();
    }
  }

  /** Calls `call` when the client is connected, but only once, and waits up to `timeoutMs` for the reply. */
  callOnce<T>(call: () => Promise<T>, timeoutMs: number, fullKey: Bytes): Promise<T> {
    let reply: Promise<T> | undefined;
    return this.retry(
      () => (reply ??= call()),
      timeoutMs,
      fullKey,
      (error) => error instanceof NoReply,
    );
  }
}

class NoReply extends Error {}

/** The success of one of the last tries counts too. Otherwise a server that is only slow would never be in time. */
function orEarlier<T>(latest: Promise<T>, tries: Promise<T>[]): Promise<T> {
  if (tries.push(latest) === 1) return latest;
  if (tries.length > 4) void tries.shift();
  return Promise.race([latest, Promise.any(tries).catch(() => latest)]);
}

/**
 * A timeout that counts only the time in which the process could have read a reply. After the event loop was blocked,
 * timers fire before sockets are read. So this adds up short timers, and a late one counts no more than its length.
 */
class Countdown {
  readonly #stepMs: number;

  constructor(public leftMs: number) {
    this.#stepMs = Math.min(Math.ceil(leftMs / 4), 100);
  }

  async sleep(pauseMs: number): Promise<void> {
    await sleep(Math.min(pauseMs, this.leftMs));
    this.leftMs -= pauseMs;
  }

  /** Waits for the promise until the time is over, or `giveUp` returns true. */
  limit<T>(promise: Promise<T>, giveUp: () => boolean): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = setInterval(() => {
        this.leftMs -= this.#stepMs;
        if (this.leftMs > 0 && !giveUp()) return;
        clearInterval(timer);
        reject(new NoReply('no reply in time'));
      }, this.#stepMs);
      void promise.then(resolve, reject).then(() => clearInterval(timer));
    });
  }
}

/** Reports whether the same command may succeed in a moment. */
export function isTransient(error: unknown): boolean {
  if (error instanceof ServerError) return transientCodes.includes(error.code);
  return !(error instanceof TypeError);
}

function toWord(argument: Argument): Bytes {
  if (typeof argument === 'string' || Buffer.isBuffer(argument)) return argument;
  if (Number.isFinite(argument)) return String(argument);
  throw new TypeError('An argument of a command must be text, a Buffer or a finite number');
}

function withHint(refusal: string): string {
  if (refusal.startsWith('MOVED ')) return `${refusal}. ${needsCluster}`;
  if (!/^ERR unknown command .(dedup|idem)\b/i.test(refusal)) return refusal;
  return `${refusal.trimEnd()}. Is it a Hapax server? Redis does not have this command`;
}
