package io.github.hapaxkv;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * A store for unit tests, which needs no server. Its clock stands still until you call {@link
 * #advance}. Several clients on one store behave like several processes. An ended lease has no
 * grace period, so that tests never wait.
 */
public final class MemoryStore extends Store {
  private static final class Entry {
    String command;
    String state;
    String fingerprint;
    String attempt;
    String token;
    String label;
    String result;
    boolean hold;
    long fence;
    long claimedAtMs;
    long leaseEndMs;
    long retainMs;
    long expiresAtMs;

    /** For LIMIT: the part of a millisecond by which the expiry was rounded up, times the limit. */
    long rounding;
  }

  // Each character of a string here stands for one byte, so that strings can hold any result.
  private final Map<String, Entry> entries = new HashMap<>();
  private long nowMs = System.currentTimeMillis();
  private long lastFence;
  private boolean available = true;

  /** Creates an empty store. */
  public MemoryStore() {}

  /**
   * Moves the store's clock forward, so that leases end, reconcilers are asked and records expire.
   */
  public synchronized void advance(Duration time) {
    nowMs += Time.checkedMs("time", time, 0, 36_500);
  }

  /** Begins or ends an outage, in which the store refuses every command. */
  public synchronized void setAvailable(boolean available) {
    this.available = available;
  }

  @Override
  synchronized void awaitTick() {
    nowMs++;
  }

  @Override
  synchronized Object send(Command command, long deadlineMs) throws CommandException {
    if (!available) {
      throw CommandException.errorReply("BUSY The test has made the store unavailable");
    }
    List<String> words =
        command.arguments().stream().map(word -> new String(word, ISO_8859_1)).toList();
    String key = words.get(0);
    Entry entry = entries.computeIfPresent(key, (_, old) -> old.expiresAtMs > nowMs ? old : null);
    return toWire(
        switch (command.name()) {
          case "DEDUP" -> dedup(checked(entry, command), words);
          case "IDEM" -> idem(checked(entry, command), words);
          case "ONCE" -> once(checked(entry, command), words);
          case "LIMIT" -> limit(checked(entry, command), words);
          // Strict mode frees a key with these two, and looks only at the owner in the value.
          case "GET" -> entry == null ? null : entry.token;
          case "DELEX" ->
              entry != null && words.get(2).equals(entry.token) && entries.remove(key, entry);
          default -> throw CommandException.errorReply("ERR unknown command " + command.name());
        });
  }

  private static Entry checked(Entry entry, Command command) throws CommandException {
    if (entry != null && !entry.command.equals(command.name())) {
      throw CommandException.errorReply("BADRECORD The key has a record of " + entry.command);
    }
    return entry;
  }

  private static Object toWire(Object reply) {
    return switch (reply) {
      case List<?> items -> items.stream().map(MemoryStore::toWire).toList();
      case Boolean yes -> yes ? 1L : 0L;
      case String text -> text.getBytes(ISO_8859_1);
      case null, default -> reply;
    };
  }

  private Entry create(String command, String key, long ttlMs) {
    var entry = new Entry();
    entry.command = command;
    entry.expiresAtMs = nowMs + ttlMs;
    entries.put(key, entry);
    return entry;
  }

  private Object dedup(Entry entry, List<String> words) throws CommandException {
    Map<String, String> options = new HashMap<>();
    for (var rest = words.listIterator(1); rest.hasNext(); ) {
      String name = rest.next();
      boolean isFlag = Set.of("HOLD", "FORGET", "RECONCILED").contains(name) || !rest.hasNext();
      options.put(name, isFlag ? "" : rest.next());
    }
    String action = words.get(1);
    if (action.equals("CLAIM")) {
      return claim(entry, words.get(0), options);
    }
    if (action.equals("INFO")) {
      return entry == null ? null : info(entry);
    }
    requireClaim(entry, words.get(2), options.containsKey("RECONCILED"));
    if (action.equals("RENEW")) {
      startLease(entry, words.get(3));
      return true;
    }
    entry.state = action.equals("ACCEPT") ? "accepted" : "released";
    entry.result = options.get("RESULT");
    entry.retainMs = Long.parseLong(options.getOrDefault("RETAIN", Long.toString(entry.retainMs)));
    entry.expiresAtMs = nowMs + entry.retainMs;
    if (options.containsKey("FORGET")) {
      entry.fingerprint = null;
    }
    return true;
  }

  private void requireClaim(Entry entry, String token, boolean mustBeUnknown)
      throws CommandException {
    String state = entry != null && entry.token.equals(token) ? stateOf(entry) : "released";
    if (state.equals("accepted")) {
      throw CommandException.errorReply("SETTLED The token has accepted this claim already");
    }
    if (state.equals("released") || (mustBeUnknown && !state.equals("unknown"))) {
      throw CommandException.errorReply("STALE The token does not hold this claim");
    }
  }

  private List<?> claim(Entry old, String key, Map<String, String> options)
      throws CommandException {
    if (old != null) {
      if (old.fingerprint != null && !old.fingerprint.equals(options.get("FINGERPRINT"))) {
        return List.of("conflict");
      }
      if (old.state.equals("accepted")) {
        return List.of("duplicate", old.result);
      }
      if (old.attempt.equals(options.get("ATTEMPT"))) {
        requireClaim(old, old.token, false);
        startLease(old, options.get("CLAIM"));
        return List.of("claimed", old.token, old.fence);
      }
      if (stateOf(old).equals("unknown")) {
        return List.of("unknown");
      }
      if (old.state.equals("claimed") && old.leaseEndMs > nowMs) {
        return List.of("inflight", old.leaseEndMs - nowMs);
      }
    }
    Entry entry = create("DEDUP", key, 0);
    entry.state = "claimed";
    entry.fingerprint = options.get("FINGERPRINT");
    entry.attempt = options.get("ATTEMPT");
    entry.label = options.get("LABEL");
    entry.hold = options.containsKey("HOLD");
    entry.retainMs = Long.parseLong(options.get("RETAIN"));
    entry.token = Wire.newToken();
    entry.fence = ++lastFence;
    entry.claimedAtMs = nowMs;
    startLease(entry, options.get("CLAIM"));
    return List.of("claimed", entry.token, entry.fence);
  }

  private void startLease(Entry entry, String leaseMs) {
    entry.leaseEndMs = nowMs + Long.parseLong(leaseMs);
    entry.expiresAtMs = entry.leaseEndMs + entry.retainMs;
  }

  private String stateOf(Entry entry) {
    return entry.hold && entry.state.equals("claimed") && entry.leaseEndMs <= nowMs
        ? "unknown"
        : entry.state;
  }

  private List<?> info(Entry entry) {
    List<Object> fields = new ArrayList<>();
    Collections.addAll(fields, "state", stateOf(entry), "result", entry.result);
    Collections.addAll(fields, "token", entry.token, "attempt", entry.attempt);
    Collections.addAll(fields, "label", entry.label, "fence", entry.fence);
    Collections.addAll(fields, "claimed_at", entry.claimedAtMs, "retain_ms", entry.retainMs);
    Collections.addAll(fields, "ttl_ms", entry.expiresAtMs - nowMs);
    return fields;
  }

  private Object idem(Entry entry, List<String> words) {
    String action = words.get(1);
    if (action.equals("INFO")) {
      return entry == null ? null : List.of("state", entry.state, "owner", entry.token);
    }
    boolean isSame = entry != null && entry.fingerprint.equals(words.get(2));
    boolean isOwner = isSame && entry.token.equals(words.get(3));
    if (action.equals("OWNS")) {
      return isOwner && entry.result == null;
    }
    if (action.equals("COMPLETE")) {
      if (isOwner && entry.result == null) {
        entry.state = "completed";
        entry.result = words.get(4);
      }
      return isOwner && entry.result.equals(words.get(4));
    }
    if (isSame) {
      return entry.result == null ? List.of("pending") : List.of("completed", entry.result);
    }
    if (entry != null || action.equals("AWAIT")) {
      return List.of(entry == null ? "missing" : "conflict");
    }
    Entry begun = create("IDEM", words.get(0), Long.parseLong(words.get(4)));
    begun.state = "pending";
    begun.fingerprint = words.get(2);
    begun.token = words.get(3);
    return List.of("acquired");
  }

  private boolean once(Entry entry, List<String> words) {
    if (entry == null) {
      create("ONCE", words.get(0), Long.parseLong(words.get(1)));
    }
    return entry == null;
  }

  /**
   * The key expires when all units are back. Times are multiplied by the limit, which keeps them
   * whole.
   */
  private List<?> limit(Entry entry, List<String> words) throws CommandException {
    long limit = Long.parseLong(words.get(1));
    long windowMs = Long.parseLong(words.get(2));
    long cost = Long.parseLong(words.get(3));
    if (limit < 1 || cost < 0) {
      throw CommandException.errorReply("ERR limit must be at least 1, and cost at least 0");
    }
    long capacity = Math.multiplyExact(limit, windowMs);
    long spent =
        entry == null ? 0 : Math.max((entry.expiresAtMs - nowMs) * limit - entry.rounding, 0);
    long retryAfterMs =
        cost > limit ? -1 : Math.max(Math.ceilDiv(spent + cost * windowMs - capacity, limit), 0);
    if (retryAfterMs == 0) {
      spent += cost * windowMs;
      create("LIMIT", words.get(0), Math.ceilDiv(spent, limit)).rounding =
          Math.floorMod(-spent, limit);
    }
    return List.of(
        retryAfterMs == 0,
        Math.max(capacity - spent, 0) / windowMs,
        retryAfterMs,
        Math.ceilDiv(spent, limit));
  }
}
