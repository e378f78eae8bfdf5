package io.github.hapaxkv;

/** Another attempt or an operator has the operation now. A retry gets the value that counts. */
public final class OwnershipLostException extends HapaxException {
  private static final long serialVersionUID = 1;

  OwnershipLostException(String key, String message) {
    super(key, message, true, null);
  }
}
