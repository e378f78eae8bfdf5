package io.github.hapaxkv;

/**
 * An operation with this key has another fingerprint. A deploy can cause that, so look the
 * operation up before you use a new key.
 */
public final class KeyReusedException extends HapaxException {
  private static final long serialVersionUID = 1;

  KeyReusedException(String key, String message) {
    super(key, message, false, null);
  }
}
