package io.smrcloud;

import io.smrcloud.proto.FromApplication;
import io.smrcloud.proto.Step;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Gathers the steps that answer one message of the host. They leave together when the last one
 * arrives. A slow handler delays the others by at most {@link #LINGER_MS}.
 */
final class Batch {
  private static final long LINGER_MS = 2;

  private final Consumer<FromApplication> host;
  private final ScheduledExecutorService timer;
  private final FromApplication.Builder message = FromApplication.newBuilder();
  private int missing;
  private Future<?> linger;

  Batch(int steps, Consumer<FromApplication> host, ScheduledExecutorService timer) {
    this.host = host;
    this.timer = timer;
    missing = steps;
  }

  synchronized void add(Step step) {
    message.addSteps(step);
    missing--;
    if (missing == 0) {
      flush();
    } else if (linger == null) {
      linger = timer.schedule(this::flush, LINGER_MS, TimeUnit.MILLISECONDS);
    }
  }

  private synchronized void flush() {
    if (linger != null) {
      linger.cancel(false);
      linger = null;
    }
    if (message.getStepsCount() > 0) {
      host.accept(message.build());
      message.clear();
    }
  }
}
