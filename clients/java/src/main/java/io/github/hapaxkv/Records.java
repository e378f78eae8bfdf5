package io.github.hapaxkv;

import io.github.hapaxkv.Reply.Kind;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * The calls of docs/internals/protocol.md for one key, as commands: IDEM in strict mode, and DEDUP
 * otherwise.
 */
final class Records {
  private static final int MAX_LABEL_BYTES = 512;
  private static final int MAX_OWNER_BYTES = 128;
  private static final String TOO_OLD =
      ". The Hapax server, or a node of its cluster, is too old for this library: upgrade it";

  private final String key;
  private final String label;
  private final Fingerprint fingerprint;
  private final RunOptions<?> options;
  private final boolean strict;

  Records(String key, String label, Fingerprint fingerprint, RunOptions<?> options) {
    this.key = key;
    this.label = Wire.cut(label, MAX_LABEL_BYTES);
    this.fingerprint = fingerprint;
    this.options = options;
    strict = options.mode == Mode.STRICT;
  }

  /** One of the calls below, with its arguments. */
  interface Exchange {
    Reply run() throws CommandException;
  }

  /** Makes a call, and turns its failure into a reply. */
  static Reply replyOf(Call call, Exchange exchange) {
    Reply reply;
    try {
      reply = exchange.run();
    } catch (CommandException e) {
      if (e.hasCode("STALE", "SETTLED")) {
        reply = new Reply(Kind.STALE);
      } else if (e.hasCode("BADRECORD", "WRONGTYPE")) {
        reply = new Reply(Kind.BROKEN, e);
      } else if (e.says("ERR syntax error", "ERR wrong number of arguments")) {
        reply = new Reply(Kind.REFUSED, CommandException.errorReply(e.getMessage() + TOO_OLD));
      } else {
        reply = new Reply(e.mayHaveRun() ? Kind.NO_REPLY : Kind.REFUSED, e);
      }
    } catch (RuntimeException e) {
      // The reply could not be read, so nobody knows what the command did.
      reply = new Reply(Kind.NO_REPLY, e);
    }
    reply.hasLostCopy = call.hasLostCopy();
    return reply;
  }

  Reply claim(Call call, String attemptId, boolean resent) throws CommandException {
    if (strict) {
      return begin(call, ownerOf(attemptId), resent);
    }
    Command claim =
        dedup("CLAIM", options.leaseMs, "RETAIN", options.claimRetentionMs)
            .with("FINGERPRINT", fingerprint, "ATTEMPT", attemptId, "LABEL", label);
    if (options.mode == Mode.HOLD) {
      claim = claim.with("HOLD");
    }
    if (options.graceMs > 0) {
      claim = claim.with("GRACE", options.graceMs);
    }
    var words = (List<?>) call.send(claim);
    if (!Wire.text(words.get(0)).equals("claimed")) {
      return refusal(words);
    }
    var grant = new Reply(Kind.GRANTED);
    grant.token = Wire.text(words.get(1));
    grant.fence = Wire.number(words.get(2));
    return grant;
  }

  private Reply begin(Call call, String owner, boolean resent) throws CommandException {
    var words = (List<?>) call.send(idem("BEGIN", fingerprint, owner, options.retentionMs));
    String state = Wire.text(words.get(0));
    boolean mayBeMine = state.equals("pending") && (resent || call.hasLostCopy());
    if (state.equals("acquired")
        || (mayBeMine && call.send(idem("OWNS", fingerprint, owner)).equals(1L))) {
      var grant = new Reply(Kind.GRANTED);
      grant.token = owner;
      return grant;
    }
    return refusal(words);
  }

  private static Reply refusal(List<?> words) {
    var reply = new Reply(kindOf(words.get(0)));
    if (reply.kind == Kind.DONE && words.size() > 1) {
      reply.result = (byte[]) words.get(1);
    }
    return reply;
  }

  private static Kind kindOf(Object state) {
    return switch (Wire.text(state)) {
      case "" -> Kind.ABSENT;
      case "accepted", "completed", "duplicate" -> Kind.DONE;
      case "conflict" -> Kind.CONFLICT;
      case "lapsed" -> Kind.LAPSED;
      case "released" -> Kind.RELEASED;
      case "unknown" -> Kind.UNKNOWN;
      default -> Kind.RUNNING;
    };
  }

  Reply look(Call call, String attemptId) throws CommandException {
    Map<String, Object> fields =
        Wire.fields(call.send(Command.of(strict ? "IDEM" : "DEDUP", key, "INFO", "WITHTOKENS")));
    var reply = new Reply(kindOf(fields.get("state")));
    reply.token = Wire.text(fields.get(strict ? "owner" : "token"));
    reply.mine =
        strict
            ? reply.token.equals(ownerOf(attemptId))
            : Wire.text(fields.get("attempt")).equals(attemptId);
    reply.label = Wire.text(fields.get("label"));
    reply.fence = Wire.number(fields.get("fence"));
    reply.claimedAtMs = Wire.number(fields.get("claimed_at"));
    reply.unknownForMs =
        Math.max(Wire.number(fields.get("retain_ms")) - Wire.number(fields.get("ttl_ms")), 0);
    return reply;
  }

  Reply renew(Call call, String token, long leaseMs) throws CommandException {
    return applied(call.send(dedup("RENEW", token, leaseMs)));
  }

  Reply complete(Call call, String token, byte[] result) throws CommandException {
    try {
      return strict
          ? applied(call.send(idem("COMPLETE", fingerprint, token, result)))
          : end(call, dedup("ACCEPT", token, "RESULT", result));
    } catch (CommandException e) {
      if (e.hasCode("SETTLED")) {
        // The claim is settled already: by an earlier copy of this call, or by an operator, who
        // uses the owner's token.
        var stored = (byte[]) Wire.fields(call.send(dedup("INFO", "WITHTOKENS"))).get("result");
        return new Reply(stored == null || Arrays.equals(stored, result) ? Kind.OK : Kind.STALE);
      }
      if (e.says("exceeds maximum allowed size", "invalid bulk length")
          && !NoValue.matches(result)) {
        return complete(call, token, NoValue.NOT_STORABLE.result());
      }
      throw e;
    }
  }

  /** Lets the next attempt run. With {@code forget}, that attempt may have another fingerprint. */
  Reply release(Call call, String token, boolean forget) throws CommandException {
    if (strict) {
      return remove(call, token);
    }
    return forget
        ? end(call, dedup("ABANDON", token), "FORGET")
        : end(call, dedup("ABANDON", token));
  }

  /**
   * Deletes an IDEM record, because IDEM has no release. The record's last bytes are its owner, so
   * a delayed DELEX cannot remove another attempt's record.
   */
  private Reply remove(Call call, String owner) throws CommandException {
    try {
      Object value = call.send(Command.of("GET", key));
      if (Wire.text(value).endsWith(owner)) {
        call.send(Command.of("DELEX", key, "IFEQ", value));
      }
      return new Reply(Kind.OK);
    } catch (CommandException e) {
      if (e.hasCode("PROTECTED", "NOPERM")) {
        return complete(call, owner, NoValue.NOTHING_DONE.result());
      }
      throw e;
    }
  }

  /**
   * Applies what the reconciler has found, if the outcome of the claim that was seen is still
   * unknown.
   */
  Reply resolve(Call call, Reply seen, Reply finding) throws CommandException {
    String said = "unsure";
    if (finding.kind == Kind.DONE) {
      end(call, dedup("ACCEPT", seen.token, "RESULT", finding.result, "RECONCILED"));
      said = "done";
    } else if (finding.kind == Kind.NOTHING_DONE) {
      end(call, dedup("ABANDON", seen.token, "RECONCILED"), "FORGET");
      said = "nothing-done";
    }
    String detail = Wire.cut(Objects.toString(finding.error, ""), MAX_LABEL_BYTES);
    long keepMs = finding.kind == Kind.UNKNOWN ? options.claimRetentionMs : options.retentionMs;
    setNote(
        call, "reconciler", Map.of("fence", seen.fence, "said", said, "detail", detail), keepMs);
    return new Reply(Kind.OK);
  }

  /** Tells the operator why the outcome is unknown. */
  void noteFailure(Call call, long fence, String errorType) {
    setNote(
        call,
        "failure",
        Map.of("fence", fence, "kind", "error", "detail", errorType, "host", Host.NAME),
        options.claimRetentionMs);
  }

  /**
   * Holds the host name. A lookup may ask DNS, so it happens once, and only when a note needs it.
   */
  private static final class Host {
    static final String NAME = lookUp();

    private static String lookUp() {
      try {
        return InetAddress.getLocalHost().getHostName();
      } catch (UnknownHostException e) {
        return System.getenv().getOrDefault("HOSTNAME", "");
      }
    }
  }

  private void setNote(Call call, String name, Map<String, Object> fields, long keepMs) {
    var note = new HashMap<>(fields);
    note.put("at_ms", System.currentTimeMillis());
    // No text has the byte FF, so no operation has the key of a note.
    byte[] noteKey = Wire.bytes(key + " " + name);
    noteKey[Wire.bytes(key).length] = (byte) 0xFF;
    try {
      call.send(Command.of("SET", noteKey, CanonicalJson.of(note), "PX", keepMs));
    } catch (CommandException | RuntimeException ignored) {
      // The note is only for the operator, and the user may lack the permission for SET.
    }
  }

  /** Sends ACCEPT or ABANDON with the final retention. */
  private Reply end(Call call, Command command, Object... flags) throws CommandException {
    return applied(call.send(command.with("RETAIN", options.retentionMs).with(flags)));
  }

  private static Reply applied(Object reply) {
    return new Reply(reply.equals(1L) ? Kind.OK : Kind.STALE);
  }

  private String ownerOf(String attemptId) {
    return Wire.cut("v" + attemptId.substring(1) + " " + label, MAX_OWNER_BYTES);
  }

  private Command dedup(Object... arguments) {
    return Command.of("DEDUP", key).with(arguments);
  }

  private Command idem(Object... arguments) {
    return Command.of("IDEM", key).with(arguments);
  }
}
