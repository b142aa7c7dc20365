package io.smrcloud;

import io.smrcloud.proto.Scan;

/** The keys of a scan, such as {@code Range.from("a").to("b").limit(10)}. Immutable. */
public final class Range {
  private final Scan scan;

  private Range(Scan.Builder scan) {
    this.scan = scan.build();
  }

  /** All keys from {@code start}, included. */
  public static Range from(String start) {
    return new Range(Scan.newBuilder().setStart(Wire.text(start)));
  }

  /** This range up to {@code end}, excluded. */
  public Range to(String end) {
    return new Range(scan.toBuilder().setEnd(Wire.text(end)));
  }

  /** At most the first {@code count} keys of this range. */
  public Range limit(int count) {
    if (count < 0) {
      throw new IllegalArgumentException("the limit " + count + " is negative");
    }
    return new Range(scan.toBuilder().setLimit(count));
  }

  Scan scan() {
    return scan;
  }
}
