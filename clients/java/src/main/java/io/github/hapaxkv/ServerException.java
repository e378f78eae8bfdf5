package io.github.hapaxkv;

/** The server has refused a command for a lasting reason, such as a missing permission. */
public final class ServerException extends HapaxException {
  private static final long serialVersionUID = 1;

  private final String code;

  ServerException(String key, String code, String message) {
    super(key, message, false, null);
    this.code = code;
  }

  /** Returns the first word of the server's reply, such as {@code NOPERM}. */
  public String code() {
    return code;
  }
}
