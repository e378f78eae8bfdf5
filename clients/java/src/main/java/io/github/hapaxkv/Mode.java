package io.github.hapaxkv;

/** What a retry gets after the work has thrown, or its process has died. */
public enum Mode {
  /** At most once: retries wait for a reconciler or an operator. Use it for payments. */
  HOLD,
  /** At least once: the next retry runs the work again. */
  LEASE,
  /** The work never runs again, even if it says that nothing was done. */
  STRICT
}
