package io.github.hapaxkv;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;

/** The daemon threads of one client. After it is closed, it drops new tasks. */
final class Background {
  private static final int BACKLOG_THREADS = 32;

  private final ThreadPoolExecutor.DiscardPolicy drop = new ThreadPoolExecutor.DiscardPolicy();
  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(1, Background::newThread, drop);

  /** Renewals never wait for a thread. Each has a caller, which limits their number. */
  private final ExecutorService urgent =
      new ThreadPoolExecutor(
          0, Integer.MAX_VALUE, 30, SECONDS, new SynchronousQueue<>(), Background::newThread, drop);

  private final ThreadPoolExecutor backlog =
      new ThreadPoolExecutor(
          BACKLOG_THREADS,
          BACKLOG_THREADS,
          30,
          SECONDS,
          new LinkedBlockingQueue<>(),
          Background::newThread,
          drop);

  Background() {
    backlog.allowCoreThreadTimeOut(true);
    timer.setRemoveOnCancelPolicy(true);
    // The timer's thread wakes whenever its queue has a new first task. This task stays first,
    // so that an operation does not pay for a switch of threads.
    var _ = timer.scheduleWithFixedDelay(() -> {}, 1, 1, SECONDS);
  }

  /** The thread inherits no thread-locals, which would be those of an arbitrary caller. */
  static Thread newThread(Runnable task) {
    var thread = new Thread(null, task, "hapax", 0, false);
    thread.setDaemon(true);
    return thread;
  }

  Future<?> renewAt(long atMs, Runnable task) {
    return timer.schedule(() -> urgent.execute(task), atMs - Time.nowMs(), MILLISECONDS);
  }

  void retryAt(long atMs, Runnable task) {
    var _ = timer.schedule(() -> backlog.execute(task), atMs - Time.nowMs(), MILLISECONDS);
  }

  boolean isClosed() {
    return timer.isShutdown();
  }

  void close() {
    timer.shutdownNow();
    urgent.shutdownNow();
    backlog.shutdownNow();
  }
}
