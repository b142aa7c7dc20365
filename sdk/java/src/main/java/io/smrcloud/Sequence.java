package io.smrcloud;

/**
 * Gives out the numbers from 1 on, each at most once. Unlike with a {@link Counter}, commands do
 * not wait for each other, and a number stays used if its command is refused, fails or starts
 * again.
 */
public final class Sequence {
  private final Counter counter;

  Sequence(int container) {
    this.counter = new Counter(container);
  }

  /** Draws a number. It counts as a write, and throws after 2^53 - 1. */
  public long next(Context ctx) {
    return counter.add(ctx, 1).orElseThrow();
  }
}
