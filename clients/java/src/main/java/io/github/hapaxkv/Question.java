package io.github.hapaxkv;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;

/** Calls a reconciler with a time limit. */
final class Question {
  private Question() {}

  /**
   * Asks in the caller's thread, whose thread-locals may name the tenant. In a transaction it asks
   * in a new thread, because a rollback would undo the row that blocks the old attempt.
   *
   * @param inOwnThread asks in a new thread in any case
   * @return UNKNOWN if the reconciler throws, or answers too late
   */
  static Reply ask(Callable<Reply> reconciler, boolean inOwnThread, long limitMs)
      throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    boolean inCallersThread = !inOwnThread && !SpringTransaction.isOpen();
    var question = new FutureTask<>(reconciler);
    var finished = new CompletableFuture<Boolean>();
    var _ =
        finished.orTimeout(limitMs, MILLISECONDS).exceptionally(timeout -> question.cancel(true));
    try {
      if (inCallersThread) {
        question.run(); // It returns only after the interrupt of a cancellation has arrived.
      } else {
        Background.newThread(question).start();
      }
      return question.get();
    } catch (CancellationException e) {
      if (inCallersThread) {
        Thread.interrupted(); // This interrupt is ours, and must not reach the caller.
      }
      return new Reply(
          Reply.Kind.UNKNOWN,
          new TimeoutException("The reconciler has not answered in " + limitMs + " ms"));
    } catch (ExecutionException e) {
      if (Thread.interrupted()
          || (inCallersThread && e.getCause() instanceof InterruptedException)) {
        throw new InterruptedException();
      }
      return new Reply(Reply.Kind.UNKNOWN, e.getCause());
    } finally {
      finished.complete(false);
      question.cancel(true);
    }
  }
}
