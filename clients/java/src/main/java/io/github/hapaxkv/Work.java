package io.github.hapaxkv;

/**
 * Your code that has the effect. It runs in the caller's thread, and must be finished when it
 * returns.
 */
@FunctionalInterface
public interface Work<T, E extends Exception> {
  T run(Operation operation) throws E;
}
