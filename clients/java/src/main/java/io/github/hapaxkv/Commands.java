package io.github.hapaxkv;

import static java.util.Objects.requireNonNull;

import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * Typed calls for IDEM, ONCE and LIMIT. Their keys get no prefix. Each call can throw {@link
 * ServerException}, or {@link StoreUnavailableException}, after which the command may have run.
 */
public final class Commands {
  private static final long MAX_POLL_PAUSE_MS = 500;

  private final Session session;

  Commands(Session session) {
    this.session = session;
  }

  /**
   * The decision of a rate limit.
   *
   * @param retryAfter the time until the same call can be allowed. It is empty if the cost is above
   *     the limit
   * @param reset the time until the whole limit is available again
   */
  public record Limit(
      boolean allowed, long remaining, Optional<Duration> retryAfter, Duration reset) {}

  /** The state of a record of IDEM. */
  public sealed interface Idem {
    /** The record is new: run the operation, and complete it with this secret. */
    record Acquired(String owner) implements Idem {}

    /** The operation has ended with this result. */
    @SuppressWarnings("ArrayRecordComponent") // Each caller gets an array of its own.
    record Completed(byte[] result) implements Idem {}

    /** Another attempt has begun the operation. */
    record Pending() implements Idem {}

    /** The record has another fingerprint. */
    record Conflict() implements Idem {}

    /** There is no record to wait for. */
    record Missing() implements Idem {}
  }

  /** Returns true for the first caller, and false for others until the time has passed. */
  public boolean once(String key, Duration ttl) {
    var command = Command.of("ONCE", KeyCheck.requireKey(key), Time.checkedMs("ttl", ttl, 1, 366));
    return exchange(key, call -> call.sendAtMostOnce(command)).equals(1L);
  }

  /** Spends one of the {@code limit} units that each window allows. */
  public Limit limit(String key, int limit, Duration window) {
    return limit(key, limit, window, 1);
  }

  /** Spends {@code cost} units, or none if there are not enough. */
  public Limit limit(String key, int limit, Duration window, int cost) {
    var command =
        Command.of(
            "LIMIT",
            KeyCheck.requireKey(key),
            limit,
            Time.checkedMs("window", window, 1, 366),
            cost);
    var words = (List<?>) exchange(key, call -> call.sendAtMostOnce(command));
    long retryAfterMs = Wire.number(words.get(2));
    return new Limit(
        words.get(0).equals(1L),
        Wire.number(words.get(1)),
        retryAfterMs < 0 ? Optional.empty() : Optional.of(Duration.ofMillis(retryAfterMs)),
        Duration.ofMillis(Wire.number(words.get(3))));
  }

  /**
   * Begins an operation with a new owner. After a lost reply, it finds out whether it has acquired
   * the record.
   */
  public Idem idemBegin(String key, String fingerprint, Duration ttl) {
    String owner = Wire.newToken();
    Command begin = idem(key, "BEGIN", fingerprint).with(owner, Time.checkedMs("ttl", ttl, 1, 7));
    return exchange(
        key,
        call -> {
          Idem state = stateOf(call.send(begin), owner);
          boolean isMine =
              state instanceof Idem.Pending
                  && call.hasLostCopy()
                  && call.send(idem(key, "OWNS", fingerprint).with(owner)).equals(1L);
          return isMine ? new Idem.Acquired(owner) : state;
        });
  }

  /**
   * Stores the result. Returns false if the record is gone, is not this owner's, or has another
   * result.
   */
  public boolean idemComplete(String key, String fingerprint, String owner, byte[] result) {
    Command complete =
        idem(key, "COMPLETE", fingerprint)
            .with(requireNonNull(owner, "owner"), requireNonNull(result, "result"));
    return exchange(key, call -> call.send(complete)).equals(1L);
  }

  /**
   * Waits while an operation is pending. It polls, because a blocking command would keep a
   * connection from the renewals.
   */
  public Idem idemAwait(String key, String fingerprint, Duration timeout)
      throws InterruptedException {
    long deadlineMs = Time.nowMs() + Time.checkedMs("timeout", timeout, 0, 7);
    Command poll = idem(key, "AWAIT", fingerprint).with(0);
    for (long pauseMs = 10; ; pauseMs = Math.min(2 * pauseMs, MAX_POLL_PAUSE_MS)) {
      Idem state = stateOf(exchange(key, call -> call.send(poll)), null);
      if (!(state instanceof Idem.Pending) || Time.nowMs() >= deadlineMs) {
        return state;
      }
      Thread.sleep(Math.min(pauseMs, Time.leftMs(deadlineMs)));
    }
  }

  private static Command idem(String key, String action, String fingerprint) {
    return Command.of(
        "IDEM", KeyCheck.requireKey(key), action, Wire.requireUnicode("fingerprint", fingerprint));
  }

  private static Idem stateOf(Object reply, String owner) {
    var words = (List<?>) reply;
    return switch (Wire.text(words.get(0))) {
      case "acquired" -> new Idem.Acquired(owner);
      case "completed" -> new Idem.Completed((byte[]) words.get(1));
      case "conflict" -> new Idem.Conflict();
      case "missing" -> new Idem.Missing();
      default -> new Idem.Pending();
    };
  }

  private interface Exchange<R> {
    R run(Call call) throws CommandException;
  }

  private <R> R exchange(String key, Exchange<R> exchange) {
    if (session.background.isClosed()) {
      throw new StoreUnavailableException(key, "Hapax is closed", null);
    }
    try {
      return exchange.run(session.newCall(session.timeoutMs));
    } catch (CommandException e) {
      throw e.forCaller(key);
    }
  }
}
