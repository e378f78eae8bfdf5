package io.github.hapaxkv;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;

/**
 * Stores the result of a future as {@code {"value":…}}, and reads it as a completed future. v0.6
 * stored the future's own properties, which it reads too.
 */
final class FutureCodec<T> implements Codec<T> {
  private static final byte[] START = Wire.bytes("{\"value\":");

  private final Codec<T> properties;
  private final Codec<Object> results;

  FutureCodec(Codec<T> properties, Codec<Object> results) {
    this.properties = properties;
    this.results = results;
  }

  @Override
  public byte[] encode(T future) throws IOException {
    if (future == null) {
      return properties.encode(null);
    }
    byte[] result;
    try {
      result = results.encode(Unfinished.await(future));
    } catch (IOException | RuntimeException e) {
      result = Wire.bytes("null"); // The work has run, so this must not fail.
    }
    return ByteBuffer.allocate(START.length + result.length + 1)
        .put(START)
        .put(result)
        .put((byte) '}')
        .array();
  }

  @Override
  @SuppressWarnings("unchecked") // T is CompletableFuture or one of its interfaces.
  public T decode(byte[] json) throws IOException {
    if (Arrays.mismatch(START, json) != START.length) {
      return properties.decode(json);
    }
    return (T)
        CompletableFuture.completedFuture(
            results.decode(Arrays.copyOfRange(json, START.length, json.length - 1)));
  }
}
