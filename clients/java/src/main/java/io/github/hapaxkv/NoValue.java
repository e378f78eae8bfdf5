package io.github.hapaxkv;

/**
 * The results that say why a finished operation has no value. Their bytes are in
 * docs/internals/format/operation.md.
 */
enum NoValue {
  NOT_STORABLE(1),
  FAILED(4),
  NOTHING_DONE(5);

  private static final byte FIRST_BYTE = (byte) 0xF1;

  private final byte reason;

  NoValue(int reason) {
    this.reason = (byte) reason;
  }

  byte[] result() {
    return new byte[] {FIRST_BYTE, 'H', 'R', 1, 2, 0, reason};
  }

  /**
   * Returns whether a stored result lacks a value. No JSON begins with the first byte of these
   * results.
   */
  static boolean matches(byte[] result) {
    return result == null || result.length == 0 || result[0] == FIRST_BYTE;
  }
}
