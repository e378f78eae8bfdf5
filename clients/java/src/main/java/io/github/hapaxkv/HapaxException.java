package io.github.hapaxkv;

/** The base of this library's exceptions. An exception of your own work is never wrapped in one. */
public abstract class HapaxException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final String key;
  private final boolean retryable;

  HapaxException(String key, String message, boolean retryable, Throwable cause) {
    super(key + ": " + message, cause);
    this.key = key;
    this.retryable = retryable;
  }

  /** Returns the key that you gave to the call. */
  public String key() {
    return key;
  }

  /** Returns whether a later call with the same key can succeed. Never retry with a new key. */
  public boolean isRetryable() {
    return retryable;
  }
}
