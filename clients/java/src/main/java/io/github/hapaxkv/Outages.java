package io.github.hapaxkv;

/**
 * Notes when a store does not answer. The server cannot see a broken network, so a process that has
 * seen one takes nothing over until the owners have had time to renew their leases.
 */
final class Outages {
  private static final long MAX_GRACE_MS = 10_000;
  private static final long LONG_AGO = Long.MIN_VALUE / 4;

  private boolean failed;

  /**
   * A process that starts during an outage cannot know its length, so the outage counts as long.
   */
  private long answeredAt = LONG_AGO;

  private long graceEnd = LONG_AGO;

  synchronized Outages copy() {
    var copy = new Outages();
    copy.failed = failed;
    copy.answeredAt = answeredAt;
    copy.graceEnd = graceEnd;
    return copy;
  }

  synchronized void note(long sentAt, long now, boolean answered, long leaseMs) {
    long silenceMs = now - (failed ? answeredAt : sentAt);
    failed = !answered;
    if (failed) {
      return;
    }
    answeredAt = now;
    // A living owner has two thirds of its lease left, so a shorter outage needs no grace period.
    if (silenceMs > leaseMs / 2) {
      graceEnd = Math.max(graceEnd, now + Math.min(2 * silenceMs, MAX_GRACE_MS));
    }
  }

  synchronized boolean inGrace(long now) {
    return now < graceEnd;
  }

  synchronized boolean isCalm(long now) {
    return !failed && !inGrace(now);
  }
}
