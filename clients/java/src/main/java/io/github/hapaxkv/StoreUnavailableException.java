package io.github.hapaxkv;

/** The store did not answer in time, or cannot begin an operation now. */
public final class StoreUnavailableException extends HapaxException {
  private static final long serialVersionUID = 1;

  StoreUnavailableException(String key, String message, Throwable cause) {
    super(key, message, true, cause);
  }
}
