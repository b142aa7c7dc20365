package io.smrcloud.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.Application;
import io.smrcloud.Context;
import io.smrcloud.Mutex;

/** The stub that keeps its state itself. */
final class MemoryStub {
  private final Application app = new Application("stub");
  private final Mutex mutex = app.mutex("total");
  private long total;

  void run() {
    app.memory(
        () -> Long.toString(total).getBytes(UTF_8),
        snapshot -> total = Long.parseLong(new String(snapshot, UTF_8)));
    app.command("add NUMBER", this::add);
    app.command("reach NUMBER", this::reach);
    app.run();
  }

  private String add(Context ctx, String number) {
    try (var guard = mutex.lock(ctx)) {
      total += Long.parseLong(number);
      guard.signalAll();
      return Long.toString(total);
    }
  }

  private String reach(Context ctx, String number) {
    try (var guard = mutex.lock(ctx)) {
      guard.waitWhile(() -> total < Long.parseLong(number));
      return Long.toString(total);
    }
  }
}
