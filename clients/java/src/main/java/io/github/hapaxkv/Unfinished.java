package io.github.hapaxkv;

import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/** Recognizes values whose work is not over when they are returned: futures and publishers. */
final class Unfinished {
  private static final long WAIT_STEP_MS = 60_000;

  /**
   * Whether a class is a publisher. It compares names, because the application may not have
   * Reactive Streams.
   */
  private static final ClassValue<Boolean> IS_PUBLISHER =
      new ClassValue<>() {
        @Override
        protected Boolean computeValue(Class<?> type) {
          return type.getName().equals("org.reactivestreams.Publisher")
              || type.getName().equals("java.util.concurrent.Flow$Publisher")
              || (type.getSuperclass() != null && get(type.getSuperclass()))
              || Stream.of(type.getInterfaces()).anyMatch(this::get);
        }
      };

  private Unfinished() {}

  /** Returns whether the value is a publisher whose work may begin only at a subscription. */
  static boolean isLazyPublisher(Object value) {
    return value != null && IS_PUBLISHER.get(value.getClass()) && !isFinishedMono(value);
  }

  /** Returns whether the value came from {@code Mono.just} or {@code Mono.empty}. */
  static boolean isFinishedMono(Object value) {
    return value != null
        && switch (value.getClass().getName()) {
          case "reactor.core.publisher.MonoJust", "reactor.core.publisher.MonoEmpty" -> true;
          case "reactor.core.publisher.MonoCallableOnAssembly" -> isFinishedMono(wrappedBy(value));
          default -> false;
        };
  }

  /** Returns the Mono inside a wrapper of Reactor's debug mode, or null if it is not exposed. */
  private static Object wrappedBy(Object wrapper) {
    try {
      Class<?> scannable =
          Class.forName("reactor.core.Scannable", false, wrapper.getClass().getClassLoader());
      return ((Stream<?>) scannable.getMethod("parents").invoke(wrapper)).findFirst().orElse(null);
    } catch (ReflectiveOperationException e) {
      return null;
    }
  }

  /**
   * Returns the result of a future or a finished Mono, and any other value as it is. An interrupt
   * does not end the wait, because the work would go on without its lease.
   *
   * @throws CompletionException if the future has failed with a checked exception. Other failures
   *     are thrown as they are
   */
  static Object await(Object value) {
    if (isFinishedMono(value)) {
      try {
        return ((Callable<?>) value).call(); // It only returns a field.
      } catch (Exception e) {
        throw new CompletionException(e);
      }
    }
    if (value instanceof CompletionStage<?> stage) {
      var future = new CompletableFuture<Object>();
      stage.whenComplete((result, failure) -> {
        if (failure == null) {
          future.complete(result);
        } else {
          future.completeExceptionally(failure);
        }
      });
      return resultOf(future);
    }
    return value instanceof Future<?> future ? resultOf(future) : value;
  }

  private static Object resultOf(Future<?> future) {
    while (true) {
      try {
        return Time.await(future, Time.nowMs() + WAIT_STEP_MS);
      } catch (TimeoutException ignored) {
        // Work has no time limit.
      } catch (ExecutionException e) {
        if (e.getCause() instanceof Error error) {
          throw error;
        }
        throw e.getCause() instanceof RuntimeException unchecked
            ? unchecked
            : new CompletionException(e.getCause());
      }
    }
  }
}
