// What functions, jobs and Powertools share: running the user's code under an attempt, and replaying its value.
import type { Attempt, Operation, Refusal } from './attempt.js';
import { InProgressError, KeyReusedError, NotReplayableError, OutcomeUnknownError } from './errors.js';
import { checkBooleans, checkErrorClasses, type ErrorClass } from './options.js';
import { detailsOf, type OperationOptions } from './settings.js';
import { decodeReply, encodeDone, encodeReply, Reason } from './stored.js';
import { nextDigest, releaseIfNothingDone } from './thrown.js';
import { checkSerializer, decodeValue, encodeValue, type Serializer } from './value.js';

/** The options that `run` and jobs share. */
export interface FunctionOptions {
  /**
   * Stores values that JSON cannot hold. Default: that of the client.
   * @example serializer: superjson
   */
  serializer?: Serializer;
  /**
   * Errors that prove that nothing was done, also their subclasses. After one, the next attempt runs, except in strict
   * mode. So BullMQ's `attempts` work in hold mode. Never list a timeout: the request may have arrived.
   * @example nothingDoneOn: [CardDeclinedError, RateLimitedError]
   */
  nothingDoneOn?: readonly ErrorClass[];
  /** Says that a key is right as it is. Otherwise `order-undefined` is refused, and `7:null` gets one warning. */
  verbatimKey?: boolean;
}

export const functionOptionNames = ['serializer', 'nothingDoneOn', 'verbatimKey'] as const;

/** Checks the options, and fills in the client's serializer. */
export function functionOptionsOf(options: FunctionOptions, ofClient?: Serializer): FunctionOptions {
  const { serializer, nothingDoneOn } = options;
  checkSerializer(serializer);
  checkErrorClasses('nothingDoneOn', nothingDoneOn);
  checkBooleans(options, 'verbatimKey');
  return { serializer: serializer ?? ofClient, nothingDoneOn };
}

/** A function that has ended with redirect() or notFound() of Next.js is stored as a response with this header. */
const digestHeader = 'next-digest';

/** Runs the function of an attempt, and ends the attempt. */
export async function execute(
  attempt: Attempt,
  fn: (operation: Operation) => unknown,
  { serializer, nothingDoneOn }: FunctionOptions,
): Promise<unknown> {
  // The caller needs the function's own error or value. If the store fails here, the attempt goes on trying.
  const endWithoutValue = () =>
    (attempt.verdict === 'nothing-done' ? attempt.withdraw() : attempt.giveUp()).catch(() => undefined);
  let value: unknown;
  try {
    value = await fn(attempt.operation);
  } catch (error) {
    attempt.cause = { kind: 'error', error };
    releaseIfNothingDone(attempt, error, nothingDoneOn);
    const digest = attempt.verdict ? undefined : nextDigest(error);
    if (digest)
      await attempt.complete(
        encodeReply({ status: 200, headers: new Map([[digestHeader, ['1']]]), body: Buffer.from(digest) }),
      );
    else await endWithoutValue();
    throw error;
  }
  if (!attempt.verdict) return completeWithValue(attempt, value, serializer);
  await endWithoutValue();
  return encodeValue(value, serializer).value;
}

/** Stores a value, and returns it as a retry will get it. A value that cannot be stored still ends the operation. */
export async function completeWithValue(attempt: Attempt, value: unknown, serializer?: Serializer): Promise<unknown> {
  let encoded;
  try {
    encoded = encodeValue(value, serializer);
  } catch (cause) {
    await attempt.complete(encodeDone(0, Reason.tooLarge));
    const message = `The operation ${attempt.operation.id} ran, but its value cannot be stored. ${(cause as Error)?.message}`;
    // The property is not enumerable, so that the value stays out of logs.
    throw Object.defineProperty(new NotReplayableError(message, { ...detailsOf(attempt.options), cause }), 'value', {
      value,
    });
  }
  await attempt.complete(encoded.result);
  return encoded.value;
}

export function keyReused(options: OperationOptions, advice = ''): KeyReusedError {
  const message =
    `An operation with the key ${options.id} exists, and has another fingerprint. A deploy can change the fingerprint ` +
    `of a retry, and a new key would then run it twice. Look it up first: hapax ops show ${JSON.stringify(options.key)}`;
  return new KeyReusedError(message + advice, detailsOf(options));
}

/** Returns the stored value, or throws the reason why there is none. */
export function replay(options: OperationOptions, answer: Refusal, serializer?: Serializer): unknown {
  const [{ id }, details] = [options, detailsOf(options)];
  switch (answer.state) {
    case 'running':
      throw new InProgressError(`The operation ${id} is in progress. Try again later with the same key`, details);
    case 'conflict':
      throw keyReused(options);
    case 'unknown': {
      const message = `The operation ${id} began, but did not end. Find out what happened, and end it with "hapax ops". After an error, a retry runs only if nothingDoneOn lists it`;
      const error = new OutcomeUnknownError(message, answer.cause ? { ...details, cause: answer.cause } : details);
      throw Object.assign(error, { retryable: options.reconciler !== undefined });
    }
    case 'done':
      if (!answer.result)
        throw new NotReplayableError(
          `The operation ${id} is done, and does not run again. Its value was erased, or never stored`,
          details,
        );
      try {
        return decodeValue(answer.result, serializer);
      } catch (cause) {
        const reply = decodeReply(answer.result);
        const digest = reply?.headers.has(digestHeader) && String(reply.body);
        if (digest) throw Object.assign(new Error(digest.split(';')[0]), { digest });
        throw new NotReplayableError(
          `The operation ${id} cannot run again, and has no stored value for this call. ${(cause as Error)?.message}`,
          { ...details, cause },
        );
      }
  }
}
