package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Declaration;
import io.smrcloud.proto.Start;
import java.util.List;

/** An application whose declaration has ended. Fallback and memory are null unless declared. */
record Program(
    Declaration declaration, List<Handler.Bytes> commands, Handler.Raw fallback, OwnMemory memory) {
  private static final ByteString OK = Wire.text("ok");

  ByteString reply(Context ctx, Start start) throws Exception {
    try {
      byte[] reply =
          start.hasRaw()
              ? fallback.handle(ctx, start.getRaw().toByteArray())
              : commands.get(start.getCommand()).handle(ctx, start.getArgumentsList());
      return reply == null ? OK : ByteString.copyFrom(reply);
    } catch (Refusal refusal) {
      return Wire.text("error: " + refusal.getMessage());
    }
  }
}
