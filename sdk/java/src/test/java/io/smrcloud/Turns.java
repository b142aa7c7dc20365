package io.smrcloud;

import io.smrcloud.proto.FromHost;
import io.smrcloud.proto.Result;
import io.smrcloud.proto.Start;
import io.smrcloud.proto.Turn;
import java.util.List;

/** The host's side of the protocol, for tests. */
final class Turns {
  private Turns() {}

  static Turn start(long run, int command) {
    return Turn.newBuilder()
        .setRun(run)
        .setStart(Start.newBuilder().setCommand(command).setDecidedMs(100).setNowMs(150))
        .build();
  }

  /** Answers a lock or a read of one key without a value. */
  static Turn absent(long run) {
    var result = Result.newBuilder().addEntries(io.smrcloud.proto.Entry.getDefaultInstance());
    return Turn.newBuilder().setRun(run).setResult(result).build();
  }

  static FromHost message(Turn... turns) {
    return FromHost.newBuilder().addAllTurns(List.of(turns)).build();
  }
}
