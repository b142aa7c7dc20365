package io.smrcloud.conformance;

import io.smrcloud.Context;
import java.util.HexFormat;

/** The commands of the stub that show time, caller and random values. */
final class ContextCommands {
  private static final HexFormat HEX = HexFormat.of();

  private ContextCommands() {}

  static String context(Context ctx) {
    return "%s %s %s"
        .formatted(
            ctx.now().toEpochMilli(), ctx.decided().toEpochMilli(), HEX.formatHex(ctx.caller()));
  }

  static String random(Context ctx) {
    return "%s %s %s %s"
        .formatted(
            HEX.formatHex(ctx.randomBytes(5)),
            ctx.randomBelow(1000),
            (long) (ctx.randomFraction() * 1e6),
            ctx.newId());
  }

  static String below(Context ctx, String bound, String times) {
    long last = 0;
    for (long left = Long.parseLong(times); left > 0; left--) {
      last = ctx.randomBelow(Long.parseLong(bound));
    }
    return Long.toString(last);
  }
}
