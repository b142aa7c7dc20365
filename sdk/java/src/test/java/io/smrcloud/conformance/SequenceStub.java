package io.smrcloud.conformance;

import io.smrcloud.Application;
import io.smrcloud.Refusal;
import io.smrcloud.Sequence;

/** The stub of sdk/conformance/README.md, with the argument {@code sequence}. */
final class SequenceStub {
  private final Application app = new Application("stub");
  private final Sequence ids = app.sequence("ids");

  void run() {
    app.command("draw", ctx -> Long.toString(ids.next(ctx)));
    app.command("peek", ctx -> Long.toString(ids.next(ctx))).readsOnly();
    app.command(
        "waste",
        ctx -> {
          throw new Refusal(Long.toString(ids.next(ctx)));
        });
    app.run();
  }
}
