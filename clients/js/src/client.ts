import type { Operation } from './attempt.js';
import { type Clock, systemClock } from './clock.js';
import { Commands } from './commands.js';
import { runFingerprint } from './digest.js';
import { execute, functionOptionNames, type FunctionOptions, functionOptionsOf, replay } from './execute.js';
import type { RedisLike } from './library.js';
import { checkKey } from './lost-id.js';
import { checkBooleans, checkFunction } from './options.js';
import { checkReconcile, type Reconcile } from './reconciler.js';
import { Runner } from './runner.js';
import { ServerStore } from './server-store.js';
import { defaults, optionsOf, settingNames, type Settings, withSettings } from './settings.js';

import { checkSerializer, encodeValue, type Serializer, type Stored, type Value } from './value.js';

export interface ClientOptions<S extends Serializer | undefined = undefined> extends Settings {
  /**
   * Stores the values of `run` and of jobs that JSON cannot hold. The client's type is then `Client<Serializer>`.
   * @example serializer: superjson
   */
  serializer?: S;
  /**
   * The fallback for a program that does not call `drain`: a shutdown waits up to 20 seconds for results that are not
   * stored yet. A signal causes no wait if anybody else listens for it, as signal-exit does. So prefer your own
   * handler, which the README shows, and set this to false. If nobody waits, a retry may run the work again or find the
   * outcome unknown. Default: true.
   */
  drainAtExit?: boolean;
}

export interface RunOptions extends Settings, FunctionOptions {
  /**
   * Everything that makes this call different from another one: bytes, or JSON with bigints and Dates. A call with
   * the same key and another fingerprint throws KeyReusedError, unless the earlier call has said that nothing was done.
   * @example fingerprint: { account, cents, dueAt }
   */
  fingerprint?: unknown;
  /**
   * The text that operators see. Default: the key.
   * @example label: `refund for ${customer}`
   */
  label?: string;
  /**
   * Finds out what became of an earlier call whose outcome is unknown. Its value takes the place of the function's.
   * @example reconcile: async ({ id }) => ((await bank.hasCharge(id)) ? happened('paid') : undefined)
   */
  reconcile?: Reconcile<unknown>;
}

const runOptionNames = [...settingNames, ...functionOptionNames, 'fingerprint', 'label', 'reconcile'] as const;

export interface RunResult<V> {
  value: V;
  /** An earlier call ran the function. */
  replayed: boolean;
}

/** What `run` returns without a serializer. */
export type Result<T> = RunResult<Stored<T>>;

/** A client with or without a serializer. */
export type AnyClient = Client<Serializer | undefined>;

/**
 * Hapax on the Redis client that you have. Make one for each Redis client, which you still connect and close.
 *
 * If your Redis client gets no reply for a second, Hapax uses a duplicate of it, which looks for the leader anew, until
 * yours answers again. With Sentinel or a cluster, give your client the addresses of all nodes. With node-redis, choose
 * the database with `select()` or the option `database`, because it does not notice a SELECT in `sendCommand`.
 *
 * @example
 * const client = new Client(new Redis(process.env.HAPAX_URL), { prefix: 'billing:' });
 */
export class Client<S extends Serializer | undefined = undefined> extends Commands {
  /** @internal */
  readonly runner: Runner;
  /** The defaults of `run`, and except for `prefix` also of the middleware. */
  readonly settings: Readonly<Required<Settings>>;
  readonly serializer: S;

  constructor(redis: RedisLike, options: ClientOptions<S> = {}) {
    super(redis, options?.storeTimeoutMs);
    if ((options as RunOptions)?.reconcile) {
      throw new TypeError(
        'reconcile belongs to the options of run, of the middleware or of a job, not to those of the Client',
      );
    }
    this.settings = withSettings(defaults, options, [...settingNames, 'serializer', 'drainAtExit']);
    checkBooleans(options, 'drainAtExit');
    checkSerializer(options.serializer);
    this.serializer = options.serializer as S;
    const { hapaxClock: clock = systemClock } = redis as { hapaxClock?: Clock }; // of a MemoryStore
    this.runner = new Runner(new ServerStore(this.connection, clock), clock, options.drainAtExit ?? true);
  }

  /** Runs `fn` once for this key. Every call, also the first, gets its value after a round trip through the serializer. */
  run<T>(
    key: string,
    fn: (operation: Operation) => T,
    options: RunOptions & { serializer: Serializer },
  ): Promise<RunResult<Awaited<T>>>;
  /**
   * Runs `fn` once for this key. Every call, also the first, gets its value after a round trip through JSON, or through
   * the client's serializer. If JSON would lose a part of it, as of a Map, an Error or NaN, the operation ends with a
   * NotReplayableError. If `fn` throws, this call gets the error, and the mode decides about later calls.
   * If it ends with `redirect()` or `notFound()` of Next.js, each later call throws the same.
   *
   * Long numbers that another language has stored keep their digits: an integer comes back as a bigint, and a fraction
   * as text. A key that has lost its id, such as `order:undefined`, throws a TypeError, unless `verbatimKey` is set.
   *
   * @example
   * const { value, replayed } = await client.run(`pay:${order.id}`, (op) => bank.charge(op.id, order.cents), {
   *   fingerprint: { cents: order.cents },
   * });
   */
  run<T>(key: string, fn: (operation: Operation) => T, options?: RunOptions): Promise<RunResult<Value<Awaited<T>, S>>>;
  async run(key: string, fn: (operation: Operation) => unknown, options: RunOptions = {}): Promise<RunResult<unknown>> {
    if (typeof key !== 'string' || key === '')
      throw new TypeError('The key of an operation must be text, and not empty');
    checkFunction('The operation', fn);
    const settings = withSettings(this.settings, options, runOptionNames, 'warn');
    const functionOptions = functionOptionsOf(options, this.serializer);
    if (!options.verbatimKey) checkKey(key);
    if (typeof (options.label ?? '') !== 'string') throw new TypeError('label must be text');
    const [{ reconcile }, { serializer }] = [options, functionOptions];
    checkReconcile(reconcile, settings.mode);
    const fingerprint = runFingerprint(options.fingerprint);
    const reconciler = reconcile && {
      reconcile,
      forgets: true,
      encode: (value: unknown) => encodeValue(value, serializer).result,
    };
    const own = optionsOf(settings, key, settings.prefix + key, fingerprint, options.label ?? key, reconciler);
    const answer = await this.runner.begin(own);
    const value = await (answer.state === 'owned'
      ? execute(answer, fn, functionOptions)
      : replay(own, answer, serializer));
    return { value, replayed: answer.state !== 'owned' };
  }

  /**
   * Waits until no operation runs, and no result waits for the store. Await it before you close the Redis client.
   * Returns false if the time was over first, or a result was lost. Without `timeoutMs`, running operations get
   * 30 seconds, and results as long as they need. A retry that waits for the owner of an ended lease gets InProgressError.
   */
  async drain(timeoutMs?: number): Promise<boolean> {
    if (timeoutMs !== undefined && !(typeof timeoutMs === 'number' && timeoutMs >= 0))
      throw new RangeError('timeoutMs must be a number, and not negative');
    // An operation that calls drain() would otherwise wait for itself for ever.
    return this.runner.drain(timeoutMs ?? 30_000, timeoutMs ?? Infinity);
  }
}
