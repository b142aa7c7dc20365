package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Turn;
import java.util.List;
import org.junit.jupiter.api.Test;

class MigrationsTest {
  @Test
  void theRowSeedMakesEachRowIndependentOfItsBatch() throws Exception {
    List<?> rows = convert(new byte[] {1}, "row", "a", "b");
    assertNotEquals(rows.get(0), rows.get(1));
    assertEquals(rows, convert(new byte[] {2}, "row", "c", "a", "b").subList(1, 3));
  }

  private static List<?> convert(byte[] seed, String rowSeed, String... keys) throws Exception {
    Migrations migrations = Application.nonAtomic("test").migrations();
    migrations.convertBytes("draw", "rows", (ctx, key, old) -> ctx.randomBytes(16));
    var turn = Turn.newBuilder();
    var batch = turn.getStartBuilder().setSeed(ByteString.copyFrom(seed)).getBatchBuilder();
    batch.setRowSeed(ByteString.copyFromUtf8(rowSeed));
    for (String key : keys) {
      batch.addEntriesBuilder().setKey(ByteString.copyFromUtf8(key));
    }
    return migrations.run(new Context(new Run(turn.build(), null)), batch.build()).getEntriesList();
  }
}
