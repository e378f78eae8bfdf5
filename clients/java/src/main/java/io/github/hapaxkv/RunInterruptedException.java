package io.github.hapaxkv;

/** The thread was interrupted before the work began. Its interrupt status is still set. */
public final class RunInterruptedException extends HapaxException {
  private static final long serialVersionUID = 1;

  RunInterruptedException(String key, String message) {
    super(key, message, true, null);
  }
}
