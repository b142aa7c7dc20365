package io.smrcloud;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.FromApplication;
import io.smrcloud.proto.FromHost;
import io.smrcloud.proto.Step;
import io.smrcloud.proto.Turn;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledExecutorService;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class DispatcherTest {
  private final Application app = Application.nonAtomic("test");
  private final BlockingQueue<FromApplication> sent = new LinkedBlockingQueue<>();
  private final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();

  @AfterEach
  void stopTimer() {
    timer.shutdownNow();
  }

  @Test
  void runsThatWaitForResultsHoldUpNoOther() throws InterruptedException {
    int runs = 1300;
    Table<byte[]> table = app.bytesTable("table");
    app.bytesCommand("get", (ctx, words) -> table.get(ctx, "a").orElse(null));
    try (var dispatcher = dispatcher()) {
      dispatcher.receive(
          Turns.message(
              IntStream.range(0, runs).mapToObj(run -> Turns.start(run, 0)).toArray(Turn[]::new)));
      int asked = 0;
      while (asked < runs) {
        asked += sent.take().getStepsCount();
      }
      dispatcher.receive(Turns.message(Turns.absent(700)));
      assertEquals(
          List.of(Step.newBuilder().setRun(700).setReply(Wire.text("ok")).build()),
          sent.take().getStepsList());
    }
  }

  @Test
  void slowHandlersDoNotKeepTheStepsOfTheirBatch() throws InterruptedException {
    var slow = new CompletableFuture<String>();
    app.command("slow", ctx -> slow.get());
    app.command("quick", ctx -> "ok");
    try (var dispatcher = dispatcher()) {
      dispatcher.receive(Turns.message(Turns.start(1, 0), Turns.start(2, 1)));
      assertEquals(2, sent.take().getSteps(0).getRun());
      slow.complete("ok");
      assertEquals(1, sent.take().getSteps(0).getRun());
    }
  }

  @Test
  void theStepsOfOneBatchLeaveInOneMessage() throws InterruptedException {
    // Occupies the timer, so that no linger ends.
    timer.submit(() -> new CompletableFuture<>().get());
    app.command("quick", ctx -> "ok");
    try (var dispatcher = dispatcher()) {
      dispatcher.receive(Turns.message(Turns.start(1, 0), Turns.start(2, 0)));
      assertEquals(2, sent.take().getStepsCount());
    }
  }

  @Test
  void handlersThatHaveWorkedAfterAnUnlockSendTheNextOneAtOnce() throws InterruptedException {
    Mutex mutex = app.mutex("mutex");
    app.command(
        "work",
        ctx -> {
          mutex.lock(ctx).close();
          Thread.sleep(2);
          return "ok";
        });
    try (var dispatcher = dispatcher()) {
      for (int run = 1; run <= 2; run++) {
        dispatcher.receive(Turns.message(Turns.start(run, 0)));
        sent.take();
        dispatcher.receive(Turns.message(Turns.absent(run)));
        var step = Step.newBuilder().setRun(run).addOperations(Wire.on(0).setUnlock(Wire.NOTHING));
        if (run == 2) {
          assertEquals(List.of(step.build()), sent.take().getPreviewsList());
        }
        assertEquals(List.of(step.setText("ok").build()), sent.take().getStepsList());
      }
    }
  }

  @Test
  void failedRestoresAreReported() throws InterruptedException {
    app.memory(() -> new byte[0], bytes -> Long.parseLong(new String(bytes, UTF_8)));
    try (var dispatcher = dispatcher()) {
      dispatcher.receive(FromHost.newBuilder().setRestore(ByteString.EMPTY).build());
      assertTrue(sent.take().getMemory().getFailure().contains("NumberFormatException"));
    }
  }

  private Dispatcher dispatcher() {
    return new Dispatcher(app.program(""), sent::add, timer);
  }
}
