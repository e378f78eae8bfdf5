package io.github.hapaxkv;

/** The operation is over, does not run again, and has no stored value that this call can read. */
public final class NotReplayableException extends HapaxException {
  private static final long serialVersionUID = 1;

  NotReplayableException(String key, String message, Throwable cause) {
    super(key, message, false, cause);
  }
}
