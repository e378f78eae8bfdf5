package io.github.hapaxkv;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.time.Duration;
import java.util.NoSuchElementException;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.apache.commons.pool2.PooledObject;
import redis.clients.jedis.Connection;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.util.Pool;

/**
 * Borrows connections from one Jedis pool, and gives up at a deadline.
 *
 * <p>A pool opens and tests connections in the borrower's thread, with the application's timeouts,
 * and that wait cannot be interrupted. So this class borrows in another thread. Such waits can also
 * keep the pool full after the store is back. So if the pool supplies no connection within half of
 * a try, the try opens a spare connection outside the pool.
 */
final class JedisLender<T> {
  private static final int MAX_SPARES_IN_USE = 8;

  /** The limit for threads that still connect, mostly to a node that hangs. */
  private static final int MAX_THREADS = 256;

  /** A connection for one command, and the two ways to end its use. */
  private record Loan(Connection connection, Runnable giveBack, Runnable discard) {}

  private final Pool<T> pool;
  private final Function<T, Connection> connectionOf;
  private final ThreadPoolExecutor borrowers;
  private final Executor spareOpeners =
      new ThreadPoolExecutor(
          0, MAX_THREADS, 30, SECONDS, new SynchronousQueue<>(), Background::newThread);
  private final Semaphore spares = new Semaphore(MAX_SPARES_IN_USE, true);
  private volatile long lastReplyMs = Long.MIN_VALUE;

  JedisLender(Pool<T> pool, Function<T, Connection> connectionOf) {
    this.pool = pool;
    this.connectionOf = connectionOf;
    int threads = pool.getMaxTotal() < 1 ? MAX_THREADS : Math.min(pool.getMaxTotal(), MAX_THREADS);
    borrowers =
        new ThreadPoolExecutor(
            threads, threads, 30, SECONDS, new LinkedBlockingQueue<>(), Background::newThread);
    borrowers.allowCoreThreadTimeOut(true);
  }

  /** Work with a borrowed connection. */
  interface Exchange {
    Object on(Connection connection) throws CommandException;
  }

  /** Lends a connection to an exchange, and replaces the connection if the exchange breaks it. */
  Object lend(long deadlineMs, Exchange exchange) throws CommandException {
    long halfTimeMs = deadlineMs - Time.leftMs(deadlineMs) / 2;
    try {
      return use(await(borrowers, () -> borrow(halfTimeMs), halfTimeMs), exchange);
    } catch (TimeoutException e) {
      if (pool.getTestOnBorrow()) {
        pool.clear(); // The pool may be testing a dead connection, and have more of them.
      }
      return lendSpare(deadlineMs, exchange);
    }
  }

  private Object lendSpare(long deadlineMs, Exchange exchange) throws CommandException {
    try {
      if (spares.tryAcquire(Time.leftMs(deadlineMs), MILLISECONDS)) {
        try {
          return use(await(spareOpeners, this::openSpare, deadlineMs), exchange);
        } finally {
          spares.release();
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (TimeoutException | RejectedExecutionException ignored) {
      // The error below says more.
    }
    throw CommandException.notSent(new TimeoutException("Jedis got no connection in time"));
  }

  private Object use(Loan loan, Exchange exchange) throws CommandException {
    boolean reusable = false;
    try {
      Object reply = exchange.on(loan.connection());
      reusable = true;
      return reply;
    } catch (CommandException e) {
      reusable = !e.needsNewConnection() && !e.says("Protocol error");
      throw e;
    } finally {
      if (reusable) {
        lastReplyMs = Time.nowMs();
        loan.giveBack().run();
      } else {
        // Close the idle connections too. They lead to the same node, and each of them would use up
        // a try.
        pool.clear();
        // Discard in another thread. The pool replaces a broken connection at once, which blocks
        // while the node hangs.
        var _ =
            CompletableFuture.runAsync(loan.discard(), task -> Background.newThread(task).start());
      }
    }
  }

  /** Closes the idle connections, unless the node has replied since this time. */
  void closeIdleSince(long sinceMs) {
    if (lastReplyMs <= sinceMs) {
      pool.clear();
    }
  }

  private Loan borrow(long untilMs) throws Exception {
    T borrowed = pool.borrowObject(Duration.ofMillis(Time.leftMs(untilMs)));
    return new Loan(
        connectionOf.apply(borrowed),
        () -> pool.returnResource(borrowed),
        () -> pool.returnBrokenResource(borrowed));
  }

  private Loan openSpare() throws Exception {
    if (pool.isClosed()) {
      throw new IllegalStateException("The pool is closed");
    }
    PooledObject<T> spare = pool.getFactory().makeObject();
    Connection connection = connectionOf.apply(spare.getObject());
    Runnable close =
        () -> {
          try {
            pool.getFactory().destroyObject(spare);
          } catch (Exception ignored) {
            // The socket is closed all the same.
          }
        };
    return new Loan(connection, close, close);
  }

  /** Gets a loan in another thread. A loan that comes too late is given back. */
  private static Loan await(Executor threads, Callable<Loan> source, long untilMs)
      throws CommandException, TimeoutException {
    var wanted = new CompletableFuture<Loan>();
    threads.execute(() -> supply(wanted, source));
    while (true) {
      try {
        return Time.await(wanted, untilMs);
      } catch (TimeoutException e) {
        if (wanted.cancel(false)) {
          throw e;
        }
      } catch (ExecutionException e) {
        if (e.getCause() instanceof Error error) {
          throw error;
        }
        if (e.getCause() instanceof NoSuchElementException && Time.nowMs() >= untilMs) {
          throw new TimeoutException(); // The pool's own wait has ended first.
        }
        throw e.getCause() instanceof JedisDataException refusal
            ? CommandException.errorReply(refusal.getMessage())
            : CommandException.notSent(e.getCause());
      }
    }
  }

  private static void supply(CompletableFuture<Loan> wanted, Callable<Loan> source) {
    if (wanted.isDone()) {
      return;
    }
    try {
      Loan loan = source.call();
      if (!wanted.complete(loan)) {
        loan.giveBack().run();
      }
    } catch (Throwable e) {
      wanted.completeExceptionally(e);
    }
  }
}
