/**
 * The copies of one claim that a Redis client was given. ioredis sends an unanswered command again when it reconnects,
 * and both libraries queue commands. A claim that arrives after its attempt has ended would take a released key, and
 * nobody would end it.
 */
export class Copies {
  readonly #commands: { args: unknown[] }[] = [];
  #controller?: AbortController;
  #isRevoked = false;

  /** For node-redis, which drops a queued command when its signal aborts. */
  get signal(): AbortSignal {
    if (this.#isRevoked) return AbortSignal.abort();
    return (this.#controller ??= new AbortController()).signal;
  }

  /** For ioredis, which cannot drop a command. It reads the arguments at each write, so a revoked copy becomes INFO. */
  add(command: { args: unknown[] }): void {
    this.#commands.push(command);
    if (this.#isRevoked) this.revoke();
  }

  revoke(): void {
    this.#isRevoked = true;
    this.#controller?.abort();
    for (const command of this.#commands.splice(0)) command.args = [command.args[0], 'INFO'];
  }
}
