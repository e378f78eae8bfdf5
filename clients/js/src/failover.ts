import type { Copies } from './copies.js';
import { transientCodes } from './errors.js';
import { type Bytes, isErrorReply, type Library } from './library.js';

const tickMs = 250;
const ticksPerSecond = 1000 / tickMs;

const hasCode = (error: unknown, codes: string[]): boolean =>
  isErrorReply(error) && codes.some((code) => error.message.startsWith(`${code} `));

/** A client, and what it has answered. */
class Watched {
  pending = 0;
  /** Somebody has needed a reply since the last one. */
  awaited = false;
  /** Counted in ticks, so that a blocked event loop does not look like a silent server. */
  silentTicks = 0;

  constructor(readonly library: Library) {}
}

/**
 * Leaves a server that hangs or is cut off. By default, both libraries can stay with it for ever. When the user's client
 * has been silent for a second, commands go to a duplicate of it, which looks for the leader anew. They return when
 * the user's client answers again. Reconnecting that client instead would fail or repeat the user's own commands.
 */
export class Failover {
  readonly #main: Watched;
  #spare?: Watched;
  #turn = 0;
  #lastKey?: Bytes;
  /** IDEM or DEDUP. The user's ACL may allow only the one that the program uses. */
  #recordCommand = 'DEDUP';
  #timer?: NodeJS.Timeout;

  constructor(main: Library) {
    this.#main = new Watched(main);
  }

  /** The client that gets the next command. */
  get current(): Library {
    return (this.#spare ?? this.#main).library;
  }

  /** Reports whether a command can be sent now. If it cannot, the wait counts as silence. */
  ready(): boolean {
    if (!this.current.connecting) return true;
    this.#await(this.#spare ?? this.#main);
    return false;
  }

  send(key: Bytes, words: Bytes[], copies?: Copies): Promise<unknown> {
    this.#lastKey = key;
    if (words[0] === 'IDEM' || words[0] === 'DEDUP') this.#recordCommand = words[0];
    if (this.#spare && this.#spare.library.copiedDatabase !== this.#main.library.database)
      this.#replaceSpare(undefined);
    return this.#sendOn(this.#spare ?? this.#main, key, words, { copies });
  }

  async #sendOn(
    client: Watched,
    key: Bytes,
    words: Bytes[],
    { isProbe, copies }: { isProbe?: boolean; copies?: Copies },
  ): Promise<unknown> {
    this.#await(client);
    client.pending++;
    let answered = true;
    try {
      return await client.library.send(key, words, copies);
    } catch (error) {
      // A node that is cut off from the others can refuse for ever, so its refusals count as silence.
      answered = isErrorReply(error) && !hasCode(error, transientCodes);
      // Probes go on while the program is idle, so they must not reconnect the user's client.
      if (!isProbe && hasCode(error, ['READONLY', 'MASTERDOWN'])) client.library.leaveFollower();
      throw error;
    } finally {
      client.pending--;
      if (answered) this.#answered(client);
    }
  }

  #await(client: Watched): void {
    client.awaited = true;
    this.#timer ??= setInterval(() => this.#tick(), tickMs).unref();
  }

  #answered(client: Watched): void {
    client.silentTicks = 0;
    client.awaited = client.pending > 0;
    if (client !== this.#main) return;
    this.#turn = 0;
    this.#replaceSpare(undefined);
  }

  #tick(): void {
    const [main, spare] = [this.#main, this.#spare];
    const current = spare ?? main;
    if (main.library.closed || !(spare || main.awaited)) {
      this.#replaceSpare(undefined);
      clearInterval(this.#timer);
      this.#timer = undefined;
      return;
    }
    if (spare && main.pending === 0 && !main.library.connecting) {
      // A probe needs a key that the user's ACL allows. Until a command has named one, being connected is enough.
      if (this.#lastKey === undefined) return this.#answered(main);
      this.#probeMain(this.#lastKey);
    }
    // The first duplicate may come before the election, and the second may ask the node that hangs, so both get only a
    // second. Each later one gets a second more, in case the network is only slow.
    const limitSeconds = Math.min(Math.max(this.#turn - 1, 1), 4);
    if (current.awaited && ++current.silentTicks > ticksPerSecond * limitSeconds) {
      const library = main.library.duplicate(++this.#turn);
      this.#replaceSpare(library && new Watched(library));
    }
  }

  /** PING would not do, because a node that is cut off still answers it. */
  #probeMain(key: Bytes): void {
    this.#sendOn(this.#main, key, [this.#recordCommand, key, 'INFO'], { isProbe: true }).catch(() => undefined);
  }

  #replaceSpare(next: Watched | undefined): void {
    const last = this.#spare;
    this.#spare = next;
    // ONCE and LIMIT cannot be sent again, so their replies get a moment to arrive.
    if (last?.pending) setTimeout(() => last.library.close(), 1000).unref();
    else last?.library.close();
  }
}
