package io.github.hapaxkv;

/** The work has run, but its value is not stored yet. The process goes on trying to store it. */
public final class NotRecordedException extends HapaxException {
  private static final long serialVersionUID = 1;

  NotRecordedException(String key, String message, Throwable cause) {
    super(key, message, true, cause);
  }
}
