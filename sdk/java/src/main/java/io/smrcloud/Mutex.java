package io.smrcloud;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.List;
import java.util.function.BooleanSupplier;

/** A lock without a value. It guards state that {@link Application#memory} declares. */
public final class Mutex {
  private static final ByteString KEY = ByteString.EMPTY;

  private final int container;

  Mutex(int container) {
    this.container = container;
  }

  /** Takes the lock, which is not reentrant. Writes of its earlier holders are visible. */
  public Guard lock(Context ctx) {
    return new Guard(ctx.run().lock(container, List.of(KEY)));
  }

  /** The lock of a mutex. */
  public static final class Guard implements Locked {
    private final HeldLock lock;

    private Guard(HeldLock lock) {
      this.lock = lock;
    }

    /** Starts the commands again that wait on this mutex. */
    public void signalAll() {
      lock.signalAll(KEY);
    }

    /** Waits as a {@link Table.LockedEntry} does: the handler starts again from the top. */
    public void waitWhile(BooleanSupplier condition) {
      lock.waitWhile(condition);
    }

    /** Returns whether the condition ended. The timeout counts from {@link Context#decided}. */
    public boolean waitWhile(BooleanSupplier condition, Duration timeout) {
      return lock.waitWhile(condition, timeout);
    }

    @Override
    public void close() {
      lock.release();
    }
  }
}
