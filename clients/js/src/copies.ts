/** Controllers that were never aborted. A new one with its listener costs 13 µs on Node 20. */
const idleControllers: AbortController[] = [];
const maxIdleControllers = 1000;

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
    return (this.#controller ??= idleControllers.pop() ?? new AbortController()).signal;
  }

  /** For ioredis, which cannot drop a command. It reads the arguments at each write, so a revoked copy becomes INFO. */
  add(command: { args: unknown[] }): void {
    this.#commands.push(command);
    if (this.#isRevoked) this.revoke();
  }

  /** Call this in place of `revoke` if each copy has its reply. */
  recycle(): void {
    if (this.#controller && idleControllers.length < maxIdleControllers) idleControllers.push(this.#controller);
  }

  revoke(): void {
    this.#isRevoked = true;
    this.#controller?.abort();
    for (const command of this.#commands.splice(0)) command.args = [command.args[0], 'INFO'];
  }
}
