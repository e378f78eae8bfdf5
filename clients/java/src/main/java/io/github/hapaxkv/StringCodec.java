package io.github.hapaxkv;

import java.io.IOException;
import java.util.HexFormat;

/** Stores a string as JSON, without Jackson. */
enum StringCodec implements Codec<String> {
  INSTANCE;

  @Override
  public byte[] encode(String value) {
    String json = CanonicalJson.of(value);
    var escaped = new StringBuilder();
    int copied = 0;
    // UTF-8 cannot hold half of a surrogate pair, but an escape can.
    for (int at = Wire.loneSurrogateAt(json, 0); at >= 0; at = Wire.loneSurrogateAt(json, copied)) {
      escaped.append(json, copied, at);
      escaped.append("\\u").append(HexFormat.of().toHexDigits(json.charAt(at)));
      copied = at + 1;
    }
    return Wire.bytes(copied == 0 ? json : escaped.append(json, copied, json.length()));
  }

  @Override
  public String decode(byte[] bytes) throws IOException {
    String json = Wire.text(bytes).strip();
    if (json.equals("null")) {
      return null;
    }
    if (json.length() < 2 || !json.startsWith("\"") || !json.endsWith("\"")) {
      throw new IOException("the value is not a JSON string");
    }
    var text = new StringBuilder(json.length());
    int next = 1;
    while (next < json.length() - 1) {
      if (json.charAt(next) != '\\') {
        int backslash = json.indexOf('\\', next);
        int end = backslash < 0 ? json.length() - 1 : backslash;
        text.append(json.substring(next, end));
        next = end;
      } else if (json.charAt(next + 1) == 'u') {
        text.append((char) HexFormat.fromHexDigits(json, next + 2, next + 6));
        next += 6;
      } else {
        int escape = "\"\\/bfnrt".indexOf(json.charAt(next + 1));
        next += 2;
        if (escape < 0) {
          throw new IOException("the value has an escape that JSON does not have");
        }
        text.append("\"\\/\b\f\n\r\t".charAt(escape));
      }
    }
    return text.toString();
  }
}
