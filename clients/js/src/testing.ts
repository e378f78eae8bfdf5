// Unit tests without a server.
import { types } from 'node:util';
import type { Operation } from './attempt.js';
import { Client, type ClientOptions } from './client.js';
import { testOperation } from './current.js';
import { OwnershipLostError, StoreUnavailableError } from './errors.js';
import type { Bytes, RedisLike } from './library.js';
import { checkFunction, checkNames } from './options.js';
import { TestClock } from './testing/clock.js';
import { MemoryServer, type Response } from './testing/server.js';
import { saysNothingDone } from './thrown.js';
import type { Serializer } from './value.js';

/**
 * Takes the place of the Redis client in unit tests. It answers as a Hapax server does, except to `idemRun`. Its clock
 * follows real or fake timers, and a call needs no timer unless it waits for another attempt.
 *
 * @example
 * const store = new MemoryStore();
 * const client = store.client();
 * await pay(client, order);
 * await pay(client, order);
 * expect(bank.charge).toHaveBeenCalledTimes(1);
 */
export class MemoryStore implements RedisLike {
  /** @internal The clients of this store use it too. */
  readonly hapaxClock = new TestClock();
  readonly #server = new MemoryServer(this.hapaxClock);
  #repliesToLose = 0;
  #outcomesToLose = 0;

  /** Returns a new client on this store, as `new Client(store, options)` does. Two clients are like two processes. */
  client<S extends Serializer | undefined = undefined>(options?: ClientOptions<S>): Client<S> {
    return new Client(this, options);
  }

  /**
   * Moves the clock of the store and its clients. Records expire, and running operations renew their leases.
   * @example store.advance(2 * 86_400_000); // now the key is forgotten
   */
  advance(ms: number): void {
    if (!(Number.isFinite(ms) && ms >= 0))
      throw new RangeError(`The clock cannot go back, so ms must be a number from 0, not ${ms}`);
    this.hapaxClock.advance(ms);
  }

  /**
   * The next call takes effect in the store, but its reply is lost. An operation retries the call, and still runs once.
   * `once` and `limit` throw StoreUnavailableError.
   */
  loseNextReply(): void {
    this.#repliesToLose++;
  }

  /**
   * The next operation that finishes its work does not store its result, as if its process had died. That call throws
   * NotRecordedError, or gets 503. A retry throws OutcomeUnknownError in hold mode, runs in lease mode, and throws
   * InProgressError in strict mode. To reach a reconciler, call `advance(60_000)` first.
   */
  makeNextOutcomeUnknown(): void {
    this.#outcomesToLose++;
  }

  /** The client sends its commands here. */
  sendCommand(command: Bytes[]): Promise<unknown> {
    return Promise.try(() => {
      this.hapaxClock.advance(0); // after a jump of fake time, living owners renew their leases first
      return withBuffers(this.#execute(command.map((word) => Buffer.from(word).toString('latin1'))));
    });
  }

  #execute(words: string[]): Response {
    const [name, key = '', , token = ''] = words;
    if (this.#outcomesToLose > 0 && storesResult(words)) {
      this.#outcomesToLose--;
      if (name === 'DEDUP') this.#server.execute([name, key, 'RENEW', token, '1']);
      this.advance(1);
      // After this code, a client does not try again in the background.
      throw new Error('BADRECORD makeNextOutcomeUnknown() has discarded the result');
    }
    if (this.#repliesToLose > 0) {
      this.#repliesToLose--;
      this.#server.execute(words);
      if (name === 'ONCE' || name === 'LIMIT')
        throw new StoreUnavailableError('loseNextReply() has discarded the reply');
      // The second copy follows at once, as with ioredis. The client's own retry would wait for a timer.
    }
    return this.#server.execute(words);
  }
}

/** Reports whether this command ends an attempt's work. A reconciler's verdict does not. */
const storesResult = ([, , action = '', ...args]: string[]): boolean =>
  ['ACCEPT', 'COMPLETE'].includes(action) && !args.includes('RECONCILED');

const withBuffers = (reply: Response): unknown =>
  Array.isArray(reply) ? reply.map(withBuffers) : typeof reply === 'string' ? Buffer.from(reply, 'latin1') : reply;

/** An operation that no store knows. It shows what the code under test has said. */
export interface FakeOperation extends Operation {
  /** The code has called `release()`, or has thrown a NothingDoneError. */
  readonly released: boolean;
  /** The code has called `outcomeUnknown()`, or has thrown another error. */
  readonly unknown: boolean;
}

export interface FakeOperationOptions {
  /** Default: `test-operation`. */
  id?: string;
  /** Default: 1. */
  fence?: number;
  /** With true, `signal` has aborted, as when another attempt has taken over. */
  lost?: boolean;
}

/**
 * Calls a handler or processor directly. `fn` gets an operation, and inside it `operationOf` returns that for any request.
 *
 * @example
 * await withOperation(() => payHandler(req, res), { id: 'order:7' });
 * await withOperation(async (op) => {
 *   await payProcessor(job, op);
 *   expect(op.released).toBe(false);
 * });
 */
export function withOperation<T>(fn: (operation: FakeOperation) => T, options: FakeOperationOptions = {}): T {
  checkFunction('The first argument of withOperation', fn);
  checkNames(options, ['id', 'fence', 'lost']);
  const { id = 'test-operation', fence = 1, lost } = options;
  const reason = new OwnershipLostError(`This attempt no longer owns the operation ${id}`, {
    key: id,
    operationId: id,
  });
  const operation = {
    id,
    fence,
    signal: lost ? AbortSignal.abort(reason) : new AbortController().signal,
    released: false,
    unknown: false,
    release: (): void => void (operation.released = !operation.unknown),
    outcomeUnknown: (): void => void Object.assign(operation, { released: false, unknown: true }),
  };
  const fail = (error: unknown): never => {
    if (saysNothingDone(error)) operation.release();
    else if (!operation.released) operation.outcomeUnknown();
    throw error;
  };
  try {
    const value = testOperation.run(operation, fn, operation);
    return types.isPromise(value) ? (value.catch(fail) as T) : value;
  } catch (error) {
    return fail(error);
  }
}
