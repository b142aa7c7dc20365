package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.FromHost;
import io.smrcloud.proto.Memory;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** The state that an application keeps in its own process. */
record OwnMemory(Supplier<byte[]> snapshot, Consumer<byte[]> restore) {
  Memory answer(FromHost request) {
    var answer = Memory.newBuilder();
    try {
      if (request.hasSnapshot()) {
        answer.setSnapshot(ByteString.copyFrom(snapshot.get()));
      } else {
        restore.accept(request.getRestore().toByteArray());
        answer.setRestored(Wire.NOTHING);
      }
    } catch (Throwable failure) {
      answer.setFailureBytes(Wire.failure(failure));
    }
    return answer.build();
  }
}
