/** Long enough for an owner to give up one call that hangs, and to make another. */
const maxGraceMs = 10_000;

/**
 * Notes when a store does not answer. The server cannot see a broken network, so a process that has seen one takes
 * nothing over until the owners have had time to renew their leases.
 */
export class Outages {
  #failed = false;
  /** A process that starts during an outage cannot know its length, so it counts as long. */
  #answeredAt = -Infinity;
  #graceEnd = -Infinity;

  constructor(like?: Outages) {
    if (like) [this.#failed, this.#answeredAt, this.#graceEnd] = [like.#failed, like.#answeredAt, like.#graceEnd];
  }

  note(sentAt: number, now: number, answered: boolean, leaseMs: number): void {
    const silenceMs = now - (this.#failed ? this.#answeredAt : sentAt);
    this.#failed = !answered;
    if (!answered) return;
    this.#answeredAt = now;
    // A living owner has two thirds of its lease left, so a shorter outage needs no grace period.
    if (silenceMs > leaseMs / 2) this.#graceEnd = Math.max(this.#graceEnd, now + Math.min(2 * silenceMs, maxGraceMs));
  }

  inGrace(now: number): boolean {
    return now < this.#graceEnd;
  }

  /** The last call was answered, and no grace period lasts. */
  isCalm(now: number): boolean {
    return !this.#failed && !this.inGrace(now);
  }
}
