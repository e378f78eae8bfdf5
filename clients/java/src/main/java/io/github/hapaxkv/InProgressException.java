package io.github.hapaxkv;

/** Another attempt runs the operation. Try again with the same key. */
public final class InProgressException extends HapaxException {
  private static final long serialVersionUID = 1;

  InProgressException(String key, String message) {
    super(key, message, true, null);
  }
}
