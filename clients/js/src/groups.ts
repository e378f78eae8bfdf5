import { Failover } from './failover.js';
import type { Bytes, Library } from './library.js';
import { slotCount, slotOf } from './slots.js';

/**
 * Has a Failover for each group of a cluster, because the answers of one group must not hide the silence of another.
 * It stays the same when the leader changes. The map of slots is that of the user's client.
 */
export class Groups {
  readonly #library: Library;
  readonly #first: Failover;
  readonly #byLeader = new Map<string | undefined, Failover>();
  /** The last known leader of each slot. */
  readonly #leaders: (string | undefined)[] = [];

  constructor(library: Library) {
    this.#library = library;
    this.#first = new Failover(library);
  }

  of(key: Bytes): Failover {
    return this.#library.isCluster ? this.#at(slotOf(key)) : this.#first;
  }

  /** Returns the next slot that has another group, or the number of slots. */
  after(slot: number): number {
    const group = this.#at(slot);
    while (slot < slotCount && this.#at(slot) === group) slot++;
    return slot;
  }

  #at(slot: number): Failover {
    const leader = this.#library.leaderOf(slot);
    if (leader && leader !== this.#leaders[slot]) this.#learn();
    return this.#byLeader.get(this.#leaders[slot]) ?? this.#first;
  }

  #learn(): void {
    const now = Array.from({ length: slotCount }, (_, slot) => this.#library.leaderOf(slot));
    const leading = new Set(now);
    now.forEach((leader, slot) => {
      const before = this.#leaders[slot];
      this.#leaders[slot] = leader ?? before;
      if (!leader || this.#byLeader.has(leader)) return;
      const same = this.#byLeader.size === 0 ? this.#first : !leading.has(before) && this.#byLeader.get(before);
      this.#byLeader.set(leader, same || new Failover(this.#library));
      if (same) this.#byLeader.delete(before); // if it comes back beside this one, it is another group
    });
  }
}
