package io.github.hapaxkv;

/**
 * An earlier attempt died or threw in hold mode. A reconciler or an operator must find out whether
 * it took effect. This exception is retryable only if there is a reconciler.
 */
public final class OutcomeUnknownException extends HapaxException {
  private static final long serialVersionUID = 1;

  OutcomeUnknownException(String key, String message, boolean retryable, Throwable cause) {
    super(key, message, retryable, cause);
  }
}
