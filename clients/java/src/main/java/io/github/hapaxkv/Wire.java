package io.github.hapaxkv;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import java.security.SecureRandom;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** Converts the words of commands and replies. */
final class Wire {
  private static final SecureRandom RANDOM = new SecureRandom();

  private Wire() {}

  static byte[] bytes(Object word) {
    return word instanceof byte[] bytes ? bytes : word.toString().getBytes(UTF_8);
  }

  static String text(Object word) {
    return word instanceof byte[] bytes ? new String(bytes, UTF_8) : Objects.toString(word, "");
  }

  static long number(Object word) {
    return word == null ? 0 : (Long) word;
  }

  /** Reads a reply of names and values. It is empty for a null reply. */
  static Map<String, Object> fields(Object reply) {
    Map<String, Object> fields = new HashMap<>();
    if (reply instanceof List<?> words) {
      for (int i = 0; i < words.size(); i += 2) {
        fields.put(text(words.get(i)), words.get(i + 1));
      }
    }
    return fields;
  }

  /**
   * Refuses text that UTF-8 cannot hold. Java would write a question mark, so two keys could become
   * one.
   */
  static String requireUnicode(String name, String text) {
    if (loneSurrogateAt(requireNonNull(text, name), 0) >= 0) {
      throw new IllegalArgumentException(
          "The " + name + " has half of a surrogate pair. Do not cut text within a character");
    }
    return text;
  }

  /** Returns the index of the next half of a surrogate pair that lacks its other half, or -1. */
  static int loneSurrogateAt(String text, int from) {
    for (int i = from; i < text.length(); i++) {
      if (Character.isSurrogate(text.charAt(i)) && isLone(text, i)) {
        return i;
      }
    }
    return -1;
  }

  private static boolean isLone(String text, int at) {
    int point =
        Character.isHighSurrogate(text.charAt(at))
            ? text.codePointAt(at)
            : text.codePointBefore(at + 1);
    return Character.isBmpCodePoint(point);
  }

  /** Shortens a text between two characters. */
  static String cut(String text, int maxBytes) {
    byte[] bytes = bytes(text);
    if (bytes.length <= maxBytes) {
      return text;
    }
    int end = maxBytes;
    while ((bytes[end] & 0xC0) == 0x80) {
      end--;
    }
    return new String(bytes, 0, end, UTF_8);
  }

  /** Returns 32 hexadecimal digits that nobody can guess. */
  static String newToken() {
    byte[] bytes = new byte[16];
    RANDOM.nextBytes(bytes);
    return HexFormat.of().formatHex(bytes);
  }
}
