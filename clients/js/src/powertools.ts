import { IdempotencyItemAlreadyExistsError, IdempotencyItemNotFoundError } from '@aws-lambda-powertools/idempotency';
import { BasePersistenceLayer, IdempotencyRecord } from '@aws-lambda-powertools/idempotency/persistence';
import type { Attempt, Refusal } from './attempt.js';
import type { AnyClient } from './client.js';
import { completeWithValue, replay } from './execute.js';
import { checkReconcile, type Reconcile } from './reconciler.js';
import { settingNames, type Settings, type OperationOptions, optionsOf, withSettings } from './settings.js';
import { checkSerializer, encodeValue, type Serializer } from './value.js';

type Payload = Parameters<BasePersistenceLayer['saveInProgress']>[0];

/** The default of `expiresAfterSeconds`. */
const defaultExpiryMs = 3_600_000;

export interface PersistenceOptions extends Pick<
  Settings,
  'prefix' | 'leaseMs' | 'storeTimeoutMs' | 'unknownRetentionMs' | 'reconcileAfterMs'
> {
  /** With `lease`, the default, a function runs again after an error or a timeout, as Powertools documents. */
  mode?: 'lease' | 'hold';
  /** Finds out what became of an earlier call whose outcome is unknown. Its value takes the place of the function's. */
  reconcile?: Reconcile<unknown>;
  /** Stores values that JSON cannot hold. Default: that of the client. */
  serializer?: Serializer;
}

/**
 * A persistence layer for Powertools for AWS Lambda. The server decides each takeover in one step and by its own
 * clock, and only the owner of a claim can complete or delete it. The lease is the invocation's remaining time.
 * Powertools does not show errors to this layer, so the mode alone decides whether a function runs again after one.
 *
 * @example
 * makeIdempotent(pay, { persistenceStore: new HapaxPersistenceLayer(client, { mode: 'hold' }) });
 */
export class HapaxPersistenceLayer extends BasePersistenceLayer {
  readonly #client: AnyClient;
  readonly #settings: Required<Settings>;
  readonly #reconcile?: Reconcile<unknown>;
  readonly #serializer?: Serializer;
  /** The base class computes the key again after the function, which may have changed its event. */
  readonly #begun = new WeakMap<object, IdempotencyRecord>();
  readonly #owned = new Map<string, { attempt: Attempt; payload: Payload }>();
  /** The base class does not pass the payload on. It calls us without an await in between. */
  #payload: Payload = null;
  #keyPrefix?: string;

  constructor(client: AnyClient, options: PersistenceOptions = {}) {
    super();
    if (!client?.runner) throw new TypeError('The persistence layer needs a Client of Hapax: new Client(redis)');
    if ((options.mode as string) === 'strict') throw new TypeError('mode is strict, not lease or hold');
    this.#client = client;
    const base: Required<Settings> = { ...client.settings, mode: 'lease', waitMs: 0, retentionMs: defaultExpiryMs };
    const names = [...settingNames, 'reconcile', 'serializer'] as const;
    this.#settings = withSettings<Settings & Omit<PersistenceOptions, 'mode'>>(base, options, names);
    checkSerializer(options.serializer);
    this.#serializer = options.serializer ?? client.serializer;
    checkReconcile(options.reconcile, this.#settings.mode);
    this.#reconcile = options.reconcile;
  }

  /** Powertools configures the layer anew for each call, which would change the keys of calls that still run. */
  override configure(options: Parameters<BasePersistenceLayer['configure']>[0]): void {
    if ((this.#keyPrefix ??= options.keyPrefix ?? '') !== (options.keyPrefix ?? '')) {
      throw new TypeError('Functions with different keyPrefix cannot share a persistence layer. Make one for each');
    }
    super.configure(options);
  }

  override saveInProgress(payload: Payload, remainingMs?: number): Promise<void> {
    this.#payload = payload;
    // The base class warns without a remaining time, but our lease is renewed anyway.
    return super.saveInProgress(
      payload,
      remainingMs !== undefined && remainingMs > 0 ? remainingMs : this.#settings.leaseMs,
    );
  }

  override async saveSuccess(payload: Payload, responseData: Payload): Promise<void> {
    const begun = this.#begun.get(payload as object);
    if (!begun) return super.saveSuccess(payload, responseData);
    const { idempotencyKey, payloadHash } = begun;
    const expiryTimestamp = Math.round(Date.now() / 1000 + this.getExpiresAfterSeconds());
    const done = new IdempotencyRecord({
      idempotencyKey,
      payloadHash,
      status: 'COMPLETED',
      expiryTimestamp,
      responseData,
    });
    await this._updateRecord(done);
    this.processExistingRecord(done, done); // fills the local cache
  }

  override deleteRecord(payload: Payload): Promise<void> {
    this.#payload = payload;
    const begun = this.#begun.get(payload as object);
    return begun ? this._deleteRecord(begun) : super.deleteRecord(payload);
  }

  #options({
    idempotencyKey: id,
    payloadHash,
    inProgressExpiryTimestamp,
    expiryTimestamp,
  }: IdempotencyRecord): OperationOptions {
    const leaseMs = inProgressExpiryTimestamp
      ? Math.max(100, Math.ceil(inProgressExpiryTimestamp - Date.now()))
      : undefined;
    const retentionMs = Math.ceil(this.getExpiresAfterSeconds() * 1000);
    const settings = withSettings(this.#settings, { leaseMs, retentionMs });
    const reconciler = this.#reconcile && {
      reconcile: this.#reconcile,
      forgets: true,
      encode: (data: unknown) => encodeValue({ data, expiration: expiryTimestamp }, this.#serializer).result,
    };
    return optionsOf(settings, id, settings.prefix + id, payloadHash ?? '', id, reconciler);
  }

  protected async _putRecord(record: IdempotencyRecord): Promise<void> {
    const payload = this.#payload;
    const options = this.#options(record);
    const answer = await this.#client.runner.begin(options);
    const earlier = this.#begun.get(payload as object);
    const isInUse = earlier !== undefined && this.#owned.get(earlier.idempotencyKey)?.payload === payload;
    if (!isInUse && typeof payload === 'object' && payload) this.#begun.set(payload, record);
    if (answer.state !== 'owned') {
      const message = `The idempotency key ${record.idempotencyKey} has a record`;
      throw new IdempotencyItemAlreadyExistsError(
        message,
        toRecord(options, answer, record.payloadHash, this.#serializer),
      );
    }
    if (isInUse) {
      // Only the event tells which call has ended, so one call could store its value under the key of the other.
      await answer.cancel();
      throw new TypeError(
        'A call that still runs has the same event object with another key. Pass a copy of the event',
      );
    }
    this.#owned.set(record.idempotencyKey, { attempt: answer, payload });
  }

  protected async _updateRecord(record: IdempotencyRecord): Promise<void> {
    const owned = this.#owned.get(record.idempotencyKey);
    this.#owned.delete(record.idempotencyKey);
    // A durable function that is resumed has no claim in this process.
    const answer = owned?.attempt ?? (await this.#client.runner.begin(this.#options(record)));
    if (answer.state === 'owned')
      await completeWithValue(
        answer,
        { data: record.responseData, expiration: record.expiryTimestamp },
        this.#serializer,
      );
    else replay(this.#options(record), answer, this.#serializer);
  }

  protected async _deleteRecord({ idempotencyKey }: IdempotencyRecord): Promise<void> {
    const owned = this.#owned.get(idempotencyKey);
    if (!owned || owned.payload !== this.#payload) return; // a call that was refused must not release the one that runs
    this.#owned.delete(idempotencyKey);
    await owned.attempt.giveUp();
  }

  protected async _getRecord(idempotencyKey: string): Promise<IdempotencyRecord> {
    const options = optionsOf(this.#settings, idempotencyKey, this.#settings.prefix + idempotencyKey, '', '');
    const record = await this.#client.runner.look(options);
    if (!record || record.kind === 'released')
      throw new IdempotencyItemNotFoundError(`The idempotency key ${idempotencyKey} has no record`);
    const { kind, result, fingerprint } = record;
    return toRecord(
      options,
      kind === 'done' ? { state: kind, result } : { state: kind === 'unknown' ? kind : 'running' },
      fingerprint,
      this.#serializer,
    );
  }
}

function toRecord(
  options: OperationOptions,
  answer: Refusal,
  payloadHash?: string,
  serializer?: Serializer,
): IdempotencyRecord {
  const idempotencyKey = options.id;
  if (answer.state === 'running') return new IdempotencyRecord({ idempotencyKey, status: 'INPROGRESS', payloadHash });
  // Powertools compares the hash, and throws its IdempotencyValidationError.
  if (answer.state === 'conflict')
    return new IdempotencyRecord({ idempotencyKey, status: 'INPROGRESS', payloadHash: 'another' });
  const { data, expiration = 0 } = replay(options, answer, serializer) as { data?: Payload; expiration?: number };
  // The server says that the record is valid, whatever this machine's clock says.
  const expiryTimestamp = Math.max(expiration, Date.now() / 1000 + 1);
  return new IdempotencyRecord({
    idempotencyKey,
    status: 'COMPLETED',
    payloadHash,
    responseData: data,
    expiryTimestamp,
  });
}
