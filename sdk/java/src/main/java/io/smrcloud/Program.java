package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Declaration;
import io.smrcloud.proto.Sample;
import io.smrcloud.proto.Start;
import io.smrcloud.proto.Step;
import java.util.List;

/** An application whose declaration has ended. Fallback and memory are null unless declared. */
record Program(
    Declaration declaration,
    List<Code> commands,
    Containers containers,
    Migrations migrations,
    Handler.Raw fallback,
    OwnMemory memory) {
  static final ByteString OK = Wire.text("ok");

  /** Executes a run, and sets the end of its last step. */
  interface Code {
    void execute(Context ctx, Start start, Step.Builder last) throws Exception;
  }

  /** Ends a run with a String, a byte[], or null for {@code ok}. */
  static void endWith(Object result, Step.Builder last) {
    switch (result) {
      case null -> last.setReply(OK);
      case byte[] data -> last.setData(ByteString.copyFrom(data));
      default -> last.setTextBytes(Wire.text((String) result));
    }
  }

  void execute(Context ctx, Start start, Step.Builder last) throws Exception {
    if (start.hasBatch()) {
      last.setConverted(migrations.run(ctx, start.getBatch()));
    } else if (start.hasSample()) {
      read(start.getSample(), last);
    } else {
      answer(ctx, start, last);
    }
  }

  private void read(Sample sample, Step.Builder last) {
    var again = containers.read(sample, declaration.getContainers(sample.getContainer()).getKind());
    if (sample.getEncodesAgain()) {
      last.setConverted(again);
    } else {
      last.setReply(OK);
    }
  }

  private void answer(Context ctx, Start start, Step.Builder last) throws Exception {
    try {
      if (start.hasRaw()) {
        endWith(fallback.handle(ctx, start.getRaw().toByteArray()), last);
      } else {
        commands.get(start.getCommand()).execute(ctx, start, last);
      }
    } catch (Refusal refusal) {
      last.setReply(Wire.text("error: " + refusal.getMessage()));
      refusal.code().ifPresent(last::setRefusalCode);
    }
  }
}
