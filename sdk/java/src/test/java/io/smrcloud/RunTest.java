package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.smrcloud.proto.Operation;
import io.smrcloud.proto.Step;
import io.smrcloud.proto.Turn;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import tools.jackson.core.type.TypeReference;

class RunTest {
  private final Application app = Application.nonAtomic("test");
  private final Table<String> table = app.table("table", String.class);
  private final List<Step> steps = new ArrayList<>();
  private Turn answer = Turns.absent(1);

  @Test
  void eachCallIsOneOperationAndOnlyQuestionsEndTheStep() {
    Step last =
        run(ctx -> {
          table.put(ctx, "a", "1");
          var entry = table.lock(ctx, "b");
          entry.set("2");
          entry.delete();
          entry.signalAll();
          entry.close();
          entry.close();
          return null;
        });
    assertEquals("[[WRITE, LOCK], [WRITE, WRITE, NOTIFY, UNLOCK]]", operations());
    assertEquals("ok", last.getReply().toStringUtf8());
  }

  @Test
  void anEntrySeesWritesThroughItsTable() {
    Step last =
        run(ctx -> {
          try (var entry = table.lock(ctx, "a")) {
            table.put(ctx, "a", "new");
            return entry.get().orElseThrow();
          }
        });
    assertEquals("new", last.getText());
  }

  @Test
  void nothingIsSentAfterSwallowingAnAbort() {
    answer = Turn.newBuilder().setAbort(Wire.NOTHING).build();
    run(ctx -> {
      assertThrows(Error.class, () -> table.get(ctx, "a"));
      assertThrows(Error.class, () -> table.get(ctx, "b"));
      return "swallowed";
    });
    assertEquals("[[READ]]", operations());
  }

  @Test
  void anEntryIsUnusableAfterItsRelease() {
    Step last =
        run(ctx -> {
          var entry = table.lock(ctx, "a");
          entry.close();
          return entry.get().orElse("");
        });
    assertTrue(last.getFailure().contains("after its release"), last.toString());
  }

  @Test
  void theContextIsUnusableOnOtherThreadsAndAfterTheEnd() {
    var kept = new AtomicReference<Context>();
    Step last =
        run(ctx -> {
          kept.set(ctx);
          return CompletableFuture.supplyAsync(ctx::now, task -> new Thread(task).start())
              .get()
              .toString();
        });
    assertTrue(last.getFailure().contains("another thread"), last.toString());
    assertThrows(IllegalStateException.class, kept.get()::newId);
  }

  @Test
  void timeoutsCountFromTheDecision() {
    Cell<Integer> cell = app.cell("cell", Integer.class, 0);
    Step last =
        run(ctx -> String.valueOf(cell.lock(ctx).waitWhile(n -> n == 0, Duration.ofMillis(7))));
    assertEquals(107, steps.get(1).getOperations(0).getWait().getUntilMs());
    assertEquals("false", last.getText());
  }

  @Test
  void handlersCannotChangeTheFirstValueOfCells() {
    Cell<List<String>> cell = app.cell("cell", new TypeReference<>() {}, new ArrayList<>());
    Step last =
        run(ctx -> {
          cell.get(ctx).add("changed");
          return cell.get(ctx).toString();
        });
    assertEquals("[]", last.getText());
  }

  @Test
  void valuesWithoutAnEncodingBecomeNoOperation() {
    Step last =
        run(ctx -> {
          assertThrows(IllegalArgumentException.class, () -> table.put(ctx, "\ud800", ""));
          assertThrows(IllegalArgumentException.class, () -> table.put(ctx, "", "\udc00"));
          assertThrows(IllegalArgumentException.class, () -> ctx.spawn("\ud800"));
          assertThrows(IllegalArgumentException.class, () -> ctx.after(Duration.ofNanos(-1)));
          assertThrows(IllegalArgumentException.class, () -> Range.from("").limit(-1));
          throw new Refusal("\ud800");
        });
    assertEquals("[[]]", operations());
    assertTrue(last.getFailure().contains("lone surrogate at index 7"), last.toString());
  }

  @Test
  void wrongAndLateDeclarationsAreRefused() {
    assertThrows(IllegalArgumentException.class, () -> app.command("get KEY", ctx -> ""));
    assertThrows(IllegalArgumentException.class, () -> app.command("sum N...", (ctx, n) -> n));
    app.program("");
    assertThrows(IllegalStateException.class, () -> app.counter("late"));
  }

  private Step run(Handler.Of0 handler) {
    app.command("test", handler);
    new Run(Turns.start(1, 0), this::exchange).execute(app.program("")).ifPresent(steps::add);
    return steps.get(steps.size() - 1);
  }

  private Turn exchange(Step step) {
    steps.add(step);
    return answer;
  }

  private String operations() {
    return steps.stream()
        .map(step -> step.getOperationsList().stream().map(Operation::getOperationCase).toList())
        .toList()
        .toString();
  }
}
