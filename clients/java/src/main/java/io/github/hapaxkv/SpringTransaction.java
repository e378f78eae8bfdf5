package io.github.hapaxkv;

import org.springframework.test.context.transaction.TestTransaction;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Tells whether this thread has a transaction of Spring. It also works without Spring. */
final class SpringTransaction {
  private static final boolean HAS_SPRING =
      hasClass("org.springframework.transaction.support.TransactionSynchronizationManager");
  private static final boolean HAS_SPRING_TEST =
      hasClass("org.springframework.test.context.transaction.TestTransaction");

  private SpringTransaction() {}

  static boolean isOpen() {
    return HAS_SPRING && TransactionSynchronizationManager.isActualTransactionActive();
  }

  /**
   * Returns whether a rollback can still undo what the work writes. The transaction of a test does
   * not count, because production does not have it.
   */
  static boolean canUndoWrites() {
    return isOpen()
        && !TransactionSynchronizationManager.isCurrentTransactionReadOnly()
        && !(HAS_SPRING_TEST && TestTransaction.isActive())
        && !hasCommitted();
  }

  /** Spring reports a transaction as active until its callbacks have run. */
  private static boolean hasCommitted() {
    return !TransactionSynchronizationManager.isSynchronizationActive()
        || StackWalker.getInstance()
            .walk(frames ->
                frames.anyMatch(frame -> frame.getMethodName().equals("invokeAfterCommit")));
  }

  private static boolean hasClass(String name) {
    try {
      Class.forName(name, false, SpringTransaction.class.getClassLoader());
      return true;
    } catch (ClassNotFoundException e) {
      return false;
    }
  }
}
