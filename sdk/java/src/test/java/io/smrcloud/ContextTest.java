package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.nio.ByteBuffer;
import java.time.OffsetDateTime;
import org.junit.jupiter.api.Test;

class ContextTest {
  @Test
  void clockAndGeneratorFollowTheAgreedValues() {
    var ctx = new Context(new Run(Turns.start(1, 0), null));
    var twin = new Context(new Run(Turns.start(1, 0), null));
    assertEquals("1970-01-01T00:00:00.150Z", OffsetDateTime.now(ctx.clock()).toString());
    assertEquals(ByteBuffer.wrap(twin.randomBytes(4)).getInt(), ctx.random().nextInt());
    assertNotEquals(ctx.random().nextLong(), ctx.random().nextLong());
  }
}
