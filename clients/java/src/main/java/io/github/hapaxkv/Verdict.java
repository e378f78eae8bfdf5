package io.github.hapaxkv;

/** The answer of a {@link Reconciler}. */
public final class Verdict<T> {
  final Reply.Kind kind;
  final T value;

  private Verdict(Reply.Kind kind, T value) {
    this.kind = kind;
    this.value = value;
  }

  /** The attempt took effect. Every retry gets this value. */
  public static <T> Verdict<T> happened(T value) {
    return new Verdict<>(Reply.Kind.DONE, value);
  }

  /** The attempt had no effect, and can no longer have one. The work runs again. */
  public static <T> Verdict<T> didNotHappen() {
    return new Verdict<>(Reply.Kind.NOTHING_DONE, null);
  }

  /** The outcome stays unknown, and the next retry asks again. */
  public static <T> Verdict<T> unsure() {
    return new Verdict<>(Reply.Kind.UNKNOWN, null);
  }
}
