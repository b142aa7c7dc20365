package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Operation;
import io.smrcloud.proto.Query;
import io.smrcloud.proto.Scan;

/** The keys of a scan, such as {@code Range.from("a").to("b").limit(10)}. Immutable. */
public final class Range {
  private final Scan scan;
  // The first key behind those with the prefix, or null.
  private final ByteString prefixEnd;
  private final boolean isBackward;

  private Range(Scan.Builder scan, ByteString prefixEnd, boolean isBackward) {
    this.scan = scan.build();
    this.prefixEnd = prefixEnd;
    this.isBackward = isBackward;
  }

  /** All keys from {@code start}, included. */
  public static Range from(String start) {
    return new Range(Scan.newBuilder().setStart(Wire.text(start)), null, false);
  }

  /** All keys that begin with {@code prefix}. */
  public static Range prefix(String prefix) {
    return from("").withPrefix(prefix);
  }

  /** The keys of this range that begin with {@code prefix}. */
  public Range withPrefix(String prefix) {
    if (prefix.isEmpty()) {
      return this;
    }
    ByteString first = Wire.text(prefix);
    byte[] end = first.toByteArray();
    // UTF-8 has no byte 0xff, so this does not overflow.
    end[end.length - 1]++;
    ByteString start = isBefore(first, scan.getStart()) ? scan.getStart() : first;
    ByteString last = least(ByteString.copyFrom(end), prefixEnd);
    return new Range(scan.toBuilder().setStart(start), last, isBackward);
  }

  /** This range up to {@code end}, excluded. */
  public Range to(String end) {
    return new Range(scan.toBuilder().setEnd(Wire.text(end)), prefixEnd, isBackward);
  }

  /** This range from its last key to its first, so that {@link #limit} keeps the last ones. */
  public Range backward() {
    return new Range(scan.toBuilder(), prefixEnd, true);
  }

  /** At most the first {@code count} keys of this range. */
  public Range limit(int count) {
    return new Range(scan.toBuilder().setLimit(Wire.limit(count)), prefixEnd, isBackward);
  }

  Operation.Builder scanOf(int container) {
    return isBackward ? Wire.on(container).setScanBack(keys()) : Wire.on(container).setScan(keys());
  }

  Query.Builder query() {
    Scan.Builder keys = keys();
    var query = Query.newBuilder().setReverse(isBackward);
    query.getKeysBuilder().setStart(keys.getStart());
    if (keys.hasEnd()) {
      query.getKeysBuilder().setEnd(keys.getEnd());
    }
    return keys.hasLimit() ? query.setLimit(keys.getLimit()) : query;
  }

  private Scan.Builder keys() {
    Scan.Builder keys = scan.toBuilder();
    if (prefixEnd != null) {
      keys.setEnd(least(prefixEnd, scan.hasEnd() ? scan.getEnd() : null));
    }
    return keys;
  }

  private static ByteString least(ByteString key, ByteString otherOrNull) {
    return otherOrNull == null || isBefore(key, otherOrNull) ? key : otherOrNull;
  }

  private static boolean isBefore(ByteString key, ByteString other) {
    return ByteString.unsignedLexicographicalComparator().compare(key, other) < 0;
  }
}
