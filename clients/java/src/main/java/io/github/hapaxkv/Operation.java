package io.github.hapaxkv;

/** What the work knows and says about the operation that it runs. */
public interface Operation {
  /** Returns the id, which is the same in every attempt. Pass it to the services that you call. */
  String id();

  /** Returns the fencing token, which grows with every attempt. It is 0 in strict mode. */
  long fence();

  /**
   * Lets long work stop between its steps. It does not call the store.
   *
   * @throws OwnershipLostException if another attempt may run, or a renewal has found that an
   *     operator has ended the operation
   */
  void checkOwnership();

  /**
   * Says that nothing was done, whether the work then returns or throws. No value is stored, and
   * the next attempt runs, with any fingerprint. In strict mode it does not run.
   */
  void release();
}
