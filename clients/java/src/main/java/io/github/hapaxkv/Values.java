package io.github.hapaxkv;

import java.io.IOException;

/** Calls a codec, and reports its failures as {@link NotReplayableException}. */
final class Values {
  private static final int MAX_RESULT_BYTES = 4 << 20;

  private Values() {}

  static <T> byte[] encode(String key, Codec<T> codec, T value) {
    try {
      byte[] result = codec.encode(value);
      if (result.length > MAX_RESULT_BYTES) {
        throw new IOException("it has " + result.length + " bytes, and the limit is 4 MiB");
      }
      return result;
    } catch (IOException | RuntimeException e) {
      throw new NotReplayableException(
          key, "the operation has run, but its value cannot be stored: " + e.getMessage(), e);
    }
  }

  static <T> T decode(String key, Codec<T> codec, byte[] result) {
    if (NoValue.matches(result)) {
      throw new NotReplayableException(
          key,
          "the operation is over, and does not run again. Its value was erased, or never stored",
          null);
    }
    try {
      return codec.decode(result);
    } catch (IOException | RuntimeException e) {
      throw new NotReplayableException(
          key, "the operation has run, but the codec cannot read its value: " + e.getMessage(), e);
    }
  }
}
