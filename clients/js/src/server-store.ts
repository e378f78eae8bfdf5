import { setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from './clock.js';
import { cut, ownerOf, sendAsOwner, sendBegin, sendClaim, sendRawInfo } from './commands.js';
import { type Argument, type Connection, isTransient } from './connection.js';
import type { Copies } from './copies.js';
import { hasCode, ServerError, StoreUnavailableError } from './errors.js';
import { scan } from './scan.js';
import { claimRetentionMs, type OperationOptions } from './settings.js';
import type { Answer, Call, Finding, Notes, Store } from './store.js';
import { decodeReply, encodeDone, Reason } from './stored.js';

/** Returns the key of a note about an operation. No text has the byte FF, so no operation can have such a key. */
const noteKey = (key: string, name: string): Buffer =>
  Buffer.concat([Buffer.from(key), Buffer.from(`\xff${name}`, 'latin1')]);

/** By the state in a reply to INFO. */
const kinds: Record<string, Answer['kind'] | undefined> = {
  claimed: 'running',
  pending: 'running',
  accepted: 'done',
  completed: 'done',
  released: 'released',
  unknown: 'unknown',
};

const okIf = (applied: boolean): Answer => ({ kind: applied ? 'ok' : 'stale' });

const says = (error: unknown, pattern: RegExp): boolean => error instanceof ServerError && pattern.test(error.message);

/** Every command here is well formed, so only a server that lacks one of its options calls it malformed. */
function explained(error: unknown): unknown {
  if (!says(error, /^ERR (syntax error|wrong number of arguments)/)) return error;
  return new ServerError(
    `${(error as Error).message}. The Hapax server, or a node of its cluster, is too old for this library: upgrade it`,
  );
}

/** Sends the calls of docs/internals/protocol.md to a server: IDEM in strict mode, and DEDUP otherwise. */
export class ServerStore implements Store, Notes {
  readonly #to: Connection;
  readonly #clock: Clock;

  constructor(connection: Connection, clock: Clock) {
    this.#clock = clock;
    this.#to = connection;
  }

  get closed(): boolean {
    return this.#to.closed;
  }

  claim(options: OperationOptions, call: Call): Promise<Answer> {
    const { key, mode, fingerprint, label, leaseMs, graceMs, retentionMs } = options;
    return this.#send(key, call, async (copies) => {
      if (mode === 'strict') {
        const begun = await sendBegin(this.#to, copies, key, fingerprint, ownerOf(call.attemptId, label), retentionMs);
        if (begun.state === 'acquired') return { kind: 'granted', token: begun.owner };
        if (begun.state === 'completed') return { kind: 'done', result: begun.result };
        return { kind: begun.state === 'pending' ? 'running' : begun.state };
      }
      const retainMs = claimRetentionMs(options);
      const words = { retainMs, fingerprint: fingerprint || undefined, label, hold: mode === 'hold' };
      const claim = await sendClaim(this.#to, copies, key, leaseMs, call.attemptId, words, Math.min(leaseMs, graceMs));
      if (claim.state === 'claimed') return { kind: 'granted', token: claim.token, fence: claim.fence };
      if (claim.state === 'duplicate') return { kind: 'done', result: claim.result };
      return { kind: claim.state === 'inflight' ? 'running' : claim.state };
    });
  }

  look(options: OperationOptions, call: Call): Promise<Answer> {
    return this.#send(options.key, call, () => this.#look(options, call));
  }

  async #look({ key, mode, label }: OperationOptions, call: Call): Promise<Answer> {
    const fields = await sendRawInfo(this.#to, mode === 'strict' ? 'IDEM' : 'DEDUP', key, 'WITHTOKENS');
    if (!fields) return { kind: 'absent' };
    const text = (name: string) => String(fields.get(name) ?? '');
    const number = (name: string) => Number(text(name));
    const [kind, fingerprint] = [kinds[text('state')] ?? 'running', text('fingerprint')];
    if (mode === 'strict') {
      const [, result] =
        kind === 'done' && call.withResult
          ? ((await this.#to.send('IDEM', key, 'AWAIT', fingerprint, 0)) as Buffer[])
          : [];
      const owner = text('owner');
      const mine = Buffer.from(ownerOf(call.attemptId, label)).toString() === owner;
      return { kind, fingerprint, result, mine, token: owner, label: owner.replace(/^\S* ?/, '') };
    }
    return {
      kind,
      fingerprint,
      result: fields.get('result') as Buffer | undefined,
      mine: text('attempt') === call.attemptId,
      token: text('token'),
      label: text('label'),
      fence: number('fence'),
      startedMs: number('claimed_at'),
      ttlMs: number('ttl_ms'),
      unknownForMs: Math.max(number('retain_ms') - number('ttl_ms'), 0),
    };
  }

  renew({ key, leaseMs }: OperationOptions, call: Call, { token = '' }: Answer): Promise<Answer> {
    return this.#send(key, call, async () =>
      okIf(!call.dropped && (await sendAsOwner(this.#to, key, 'RENEW', token, leaseMs)) === 'done'),
    );
  }

  complete(options: OperationOptions, call: Call, { token = '' }: Answer, result: Buffer): Promise<Answer> {
    return this.#send(options.key, call, () =>
      this.#complete(options, token, result).catch((error: unknown) => {
        if (!says(error, /exceeds maximum allowed size|invalid bulk length/)) throw error;
        // The server may close the connection now, so a retry must send the short result too.
        result = encodeDone(decodeReply(result)?.status ?? 0, Reason.tooLarge);
        return this.#complete(options, token, result);
      }),
    );
  }

  async #complete(options: OperationOptions, token: string, result: Buffer): Promise<Answer> {
    const { key, mode, fingerprint } = options;
    if (mode === 'strict')
      return okIf(Number(await this.#to.send('IDEM', key, 'COMPLETE', fingerprint, token, result)) === 1);
    const reply = await this.#end(options, 'ACCEPT', token, 'RESULT', result);
    if (reply !== 'settled') return okIf(reply === 'done');
    // The claim is settled already: by an earlier copy of this call, or by an operator, who uses the owner's token.
    const fields = await sendRawInfo(this.#to, 'DEDUP', key, 'WITHTOKENS').catch((error: unknown) => {
      if (!hasCode(error, 'NOPERM')) throw error;
    });
    const stored = fields?.get('result');
    return okIf(!Buffer.isBuffer(stored) || stored.equals(result));
  }

  release(options: OperationOptions, call: Call, { token = '' }: Answer, forgets = false): Promise<Answer> {
    return this.#send(options.key, call, async () =>
      options.mode === 'strict'
        ? this.#remove(options, token)
        : okIf((await this.#abandon(options, forgets, token)) === 'done'),
    );
  }

  /**
   * Deletes an IDEM record, because IDEM has no release. The record's last bytes are its owner, so a delayed DELEX
   * cannot remove another attempt's record.
   */
  async #remove(options: OperationOptions, owner: string): Promise<Answer> {
    try {
      const record = (await this.#to.send('GET', options.key)) as Buffer | null;
      if (record?.subarray(-Buffer.byteLength(owner)).equals(Buffer.from(owner)))
        await this.#to.send('DELEX', options.key, 'IFEQ', record);
      return { kind: 'ok' };
    } catch (error) {
      if (!hasCode(error, 'PROTECTED', 'NOPERM')) throw error;
      // The record cannot be deleted, so complete it. Retries then learn that they need a new key.
      return this.#complete(options, owner, encodeDone(0, Reason.neverRan));
    }
  }

  async fail({ key }: OperationOptions, call: Call, { token = '' }: Answer): Promise<Answer> {
    const answer = await this.#send(key, call, async () =>
      okIf((await sendAsOwner(this.#to, key, 'RENEW', token, 1)) === 'done'),
    );
    // The next attempt must find the lease ended. A timer of Node can fire 1 ms early.
    if (answer.kind === 'ok') await (this.#clock.advance ? this.#clock.advance(1) : sleep(3));
    return answer;
  }

  async resolve(options: OperationOptions, call: Call, seen: Answer, finding: Finding): Promise<Answer> {
    const { token = '', fence } = seen;
    const isSure = finding.kind !== 'unknown';
    const end = () =>
      finding.kind === 'done'
        ? this.#end(options, 'ACCEPT', token, 'RESULT', finding.result, 'RECONCILED')
        : this.#abandon(options, options.reconciler?.forgets ?? false, token, 'RECONCILED');
    const startedAt = performance.now();
    const answer = isSure
      ? await this.#send(options.key, call, async () => okIf((await end()) === 'done'))
      : okIf(true);
    if (answer.kind === 'stale') return answer; // another retry was quicker, or the owner is back
    if (isSure && answer.kind === 'ok') options.reconciler?.resolved?.(options, fence);
    const note = JSON.stringify({
      at_ms: Date.now(),
      fence,
      said: isSure ? finding.kind : 'unsure',
      detail: cut(finding.detail ?? '', 512),
    });
    const keepMs = isSure ? options.retentionMs : claimRetentionMs(options);
    const leftMs = Math.max(startedAt + call.limitMs - performance.now(), 1);
    // The note is only for the operator, and the user may lack the permission.
    await this.#onNote('SET', noteKey(options.key, 'reconciler'), leftMs, note, 'PX', keepMs).catch(() => undefined);
    return answer;
  }

  async *unknownKeys(prefix: string, limitMs: number): AsyncIterable<string> {
    const whole = Buffer.from(this.#to.prefixed(prefix));
    for await (const key of scan(this.#to, whole, ['STATE', 'unknown'], limitMs))
      yield prefix + key.subarray(whole.length).toString();
  }

  async writeNote(
    options: OperationOptions,
    name: string,
    text: string,
    ttlMs: number,
    onlyNew = false,
  ): Promise<boolean> {
    const args = [text, 'PX', Math.ceil(ttlMs), ...(onlyNew ? ['NX'] : [])];
    return (await this.#onNote('SET', noteKey(options.key, name), options.storeTimeoutMs, ...args)) !== null;
  }

  async readNote({ key, storeTimeoutMs }: OperationOptions, name: string): Promise<string | undefined> {
    return ((await this.#onNote('GET', noteKey(key, name), storeTimeoutMs)) as Buffer | null)?.toString();
  }

  #onNote(command: string, key: Buffer, limitMs: number, ...args: Argument[]): Promise<unknown> {
    return this.#to.retry(() => this.#to.send(command, key, ...args), limitMs, this.#to.prefixed(key));
  }

  #abandon(options: OperationOptions, forgets: boolean, ...args: Argument[]): ReturnType<typeof sendAsOwner> {
    return this.#end(options, 'ABANDON', ...args, ...(forgets ? ['FORGET'] : []));
  }

  /** Sends ACCEPT or ABANDON, with the final retention if the claim has a longer one. */
  #end(options: OperationOptions, action: string, ...args: Argument[]): ReturnType<typeof sendAsOwner> {
    const retain = claimRetentionMs(options) > options.retentionMs ? ['RETAIN', options.retentionMs] : [];
    return sendAsOwner(this.#to, options.key, action, ...args, ...retain);
  }

  /** Sends a call, and turns its errors into answers. Within the time limit, it reconnects and follows the leader. */
  async #send(key: string, call: Call, send: (copies: Copies) => Promise<Answer>): Promise<Answer> {
    let tries = 0;
    const sendCopy = (copies: Copies) => {
      tries++;
      return send(copies);
    };
    let answer: Answer;
    try {
      answer = await this.#to.retry(sendCopy, call.limitMs, this.#to.prefixed(key));
    } catch (error) {
      if (hasCode(error, 'STALE')) answer = { kind: 'stale' };
      else if (
        this.closed ||
        hasCode(error, 'BADRECORD', 'WRONGTYPE') ||
        !(error instanceof ServerError || isTransient(error))
      )
        answer = { kind: 'broken', error };
      else if (error instanceof StoreUnavailableError && tries > 0) answer = { kind: 'no-reply', error };
      else answer = { kind: 'refused', error: explained(error) };
    }
    if (tries > 1) answer.retried = true;
    return answer;
  }
}
