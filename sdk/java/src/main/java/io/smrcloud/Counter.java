package io.smrcloud;

import io.smrcloud.proto.Result;
import java.util.OptionalLong;

/** A number from 0 to 2^53 - 1. */
public final class Counter {
  private final int container;

  Counter(int container) {
    this.container = container;
  }

  /** Returns the new number. If that would leave the range, changes and returns nothing. */
  public OptionalLong add(Context ctx, long amount) {
    Result result = ctx.run().ask(Wire.on(container).setCount(amount));
    return result.hasCount() ? OptionalLong.of(result.getCount()) : OptionalLong.empty();
  }

  /** The current number. */
  public long get(Context ctx) {
    return add(ctx, 0).orElseThrow();
  }
}
