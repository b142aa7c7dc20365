package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Command;
import io.smrcloud.proto.Declaration;
import io.smrcloud.proto.FromApplication;
import io.smrcloud.proto.FromHost;
import io.smrcloud.proto.HostGrpc;
import io.smrcloud.proto.Result;
import io.smrcloud.proto.Start;
import io.smrcloud.proto.Turn;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ScheduledExecutorService;
import java.util.function.Consumer;

/**
 * Runs a private application before the Declaration. The host times each step, so the first command
 * must not pay for loading the classes of JSON, the messages and SHA-256.
 */
final class WarmUp {
  private WarmUp() {}

  static void run(Declaration declaration, ScheduledExecutorService timer) {
    if (declaration.getContainersList().stream().anyMatch(container -> container.getJson())
        || declaration.getCommandsList().stream().anyMatch(WarmUp::isTyped)
        || declaration.getMigrationsCount() > 0) {
      Codec<Sample> codec = new CheckedCodec<>("warm-up", JsonCodec.of(Sample.class));
      codec.decode(codec.encode(new Sample("text", 1, List.of(0.5))));
    }
    var first = new CompletableFuture<FromApplication>();
    var last = new CompletableFuture<FromApplication>();
    Consumer<FromApplication> host = message -> (first.isDone() ? last : first).complete(message);
    try (var dispatcher = new Dispatcher(program(), host, timer)) {
      dispatcher.receive(parsed(Turn.newBuilder().setStart(Start.newBuilder().addArguments("k"))));
      first.join().toByteArray();
      var granted = Result.newBuilder().addEntries(io.smrcloud.proto.Entry.getDefaultInstance());
      dispatcher.receive(parsed(Turn.newBuilder().setResult(granted)));
      last.join().toByteArray();
    }
  }

  record Sample(String text, long number, List<Double> list) {}

  private static boolean isTyped(Command command) {
    return command.getParametersCount() > 0 || !command.getResultSchema().isEmpty();
  }

  private static Program program() {
    var app = Application.nonAtomic("warm-up");
    Table<byte[]> table = app.bytesTable("table");
    app.command(
        "touch KEY",
        (ctx, key) -> {
          try (var entry = table.lock(ctx, key)) {
            entry.set(entry.get().orElse(ctx.randomBytes(1)));
            ctx.after(Duration.ZERO, "touch", key);
            throw new Refusal(key);
          }
        });
    return app.program("");
  }

  private static FromHost parsed(Turn.Builder turn) {
    byte[] bytes = FromHost.newBuilder().addTurns(turn).build().toByteArray();
    return HostGrpc.getAttachMethod().parseResponse(ByteString.copyFrom(bytes).newInput());
  }
}
