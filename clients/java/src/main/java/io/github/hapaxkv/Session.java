package io.github.hapaxkv;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/**
 * What the attempts of one client share. Its backlog has the calls that are still retried after
 * their callers were answered. A full backlog refuses new work, because a dropped result would let
 * a retry run again.
 */
final class Session {
  final Store store;
  final String prefix;
  final long timeoutMs;
  final Log log = new Log();
  final AtomicBoolean closing = new AtomicBoolean();
  final Background background = new Background();
  final AtomicLong backlogBytes = new AtomicLong();
  final AtomicLong unsentNotes = new AtomicLong();

  /** The attempts that run here or have a result in the backlog, by their keys. */
  final Map<String, Attempt<?>> guards = new ConcurrentHashMap<>();

  Session(Store store, String prefix, long timeoutMs) {
    this.store = store;
    this.prefix = prefix;
    this.timeoutMs = timeoutMs;
  }

  Call newCall(long limitMs) {
    return new Call(store, timeoutMs, limitMs);
  }
}
