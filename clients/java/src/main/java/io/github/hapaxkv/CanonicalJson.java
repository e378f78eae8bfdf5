package io.github.hapaxkv;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.MathContext;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;

/**
 * Writes plain values by RFC 8785. As in Go, a number that no double holds keeps its digits (E7).
 */
final class CanonicalJson {
  private static final int MAX_DEPTH = 128;
  private static final int MAX_EXPONENT = 1000;

  /** A double holds each decimal of this many digits, unless the exponent is extreme. */
  private static final int SAFE_DIGITS = 15;

  private static final int SAFE_EXPONENT = 290;

  private CanonicalJson() {}

  static String of(Object value) {
    var out = new StringBuilder();
    write(out, value, 0);
    return out.toString();
  }

  /** Returns the string that stands for a UUID or an enum, and any other value as it is. */
  static Object asText(Object value) {
    if (value instanceof Enum<?> constant) {
      return constant.name();
    }
    return value instanceof UUID ? value.toString() : value;
  }

  private static void write(StringBuilder out, Object value, int depth) {
    if (depth > MAX_DEPTH) {
      throw refusal("a cycle, or more than " + MAX_DEPTH + " levels");
    }
    switch (asText(value)) {
      case null -> out.append("null");
      case Boolean yes -> out.append(yes);
      case String text -> quote(out, text);
      case Long _, Integer _, Short _, Byte _ -> out.append(((Number) value).longValue());
      case Number number -> out.append(decimal(number));
      case List<?> list -> writeList(out, list, depth);
      case Map<?, ?> map -> writeMap(out, map, depth);
      default -> throw refusal("a " + value.getClass().getTypeName());
    }
  }

  private static void writeList(StringBuilder out, List<?> list, int depth) {
    int start = out.append('[').length();
    // Unlike an iterator, forEach holds the lock of a synchronized list.
    list.forEach(item -> write(separated(out, start), item, depth + 1));
    out.append(']');
  }

  private static void writeMap(StringBuilder out, Map<?, ?> map, int depth) {
    var sorted = new TreeMap<String, Object>();
    map.forEach((key, item) -> {
      if (!(key instanceof String name)) {
        throw refusal("a map whose keys are not strings");
      }
      sorted.put(name, item);
    });
    int start = out.append('{').length();
    for (Map.Entry<String, Object> member : sorted.entrySet()) {
      quote(separated(out, start), member.getKey());
      write(out.append(':'), member.getValue(), depth + 1);
    }
    out.append('}');
  }

  private static StringBuilder separated(StringBuilder out, int start) {
    return out.length() > start ? out.append(',') : out;
  }

  private static void quote(StringBuilder out, String text) {
    out.append('"');
    int copied = 0;
    for (int i = 0; i < text.length(); i++) {
      char c = text.charAt(i);
      if (c < ' ' || c == '"' || c == '\\') {
        // A substring is faster here than append(text, from, to), which copies char by char.
        out.append(text.substring(copied, i)).append('\\');
        int escape = "\"\\\b\f\n\r\t".indexOf(c);
        if (escape >= 0) {
          out.append("\"\\bfnrt".charAt(escape));
        } else {
          out.append('u').append(HexFormat.of().toHexDigits(c));
        }
        copied = i + 1;
      }
    }
    out.append(text.substring(copied)).append('"');
  }

  private static String decimal(Number number) {
    if (number instanceof Double value && Double.isFinite(value)) {
      return likeJavaScript(shortest(value));
    }
    if (!(number instanceof BigDecimal || number instanceof BigInteger)) {
      throw refusal("the " + number.getClass().getSimpleName() + " " + number);
    }
    BigDecimal exact =
        (number instanceof BigInteger whole ? new BigDecimal(whole) : (BigDecimal) number)
            .stripTrailingZeros();
    if (isHeldByDouble(exact)) {
      return likeJavaScript(exact);
    }
    if (Math.abs((long) exact.scale()) > MAX_EXPONENT) {
      throw refusal("a number with an exponent beyond " + MAX_EXPONENT);
    }
    return exact.scale() <= 0
        ? exact.toPlainString()
        : exact.unscaledValue() + "e-" + exact.scale();
  }

  private static boolean isHeldByDouble(BigDecimal number) {
    if (number.precision() <= SAFE_DIGITS && Math.abs((long) number.scale()) <= SAFE_EXPONENT) {
      return true;
    }
    double nearest = number.doubleValue();
    return Double.isFinite(nearest) && shortest(nearest).compareTo(number) == 0;
  }

  /** Returns the fewest digits that identify a double, and of those the nearest, as Node does. */
  private static BigDecimal shortest(double value) {
    BigDecimal digits = BigDecimal.valueOf(value).stripTrailingZeros();
    if (digits.precision() != 2) {
      return digits;
    }
    // Java takes a second digit if that is nearer, as in 4.9E-324, where JavaScript has 5e-324.
    BigDecimal one = digits.round(new MathContext(1));
    return one.doubleValue() == value ? one : digits;
  }

  private static String likeJavaScript(BigDecimal number) {
    int exponent = number.precision() - number.scale() - 1;
    if (exponent > -7 && exponent < 21) {
      return number.toPlainString();
    }
    return number.scaleByPowerOfTen(-exponent).toPlainString()
        + (exponent > 0 ? "e+" : "e")
        + exponent;
  }

  private static IllegalArgumentException refusal(String what) {
    return new IllegalArgumentException(
        "A fingerprint cannot have "
            + what
            + ". Use strings, UUIDs, enums, integers, finite doubles, BigDecimal, booleans, lists"
            + " and maps, as in Map.of(\"cents\", 500)");
  }
}
