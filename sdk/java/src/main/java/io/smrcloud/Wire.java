package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Nothing;
import io.smrcloud.proto.Operation;
import io.smrcloud.proto.Result;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.time.Duration;
import java.util.Optional;

/** Conversions to the protocol's types. They refuse values that the protocol would alter. */
final class Wire {
  static final Nothing NOTHING = Nothing.getDefaultInstance();

  private Wire() {}

  static Operation.Builder on(int container) {
    return Operation.newBuilder().setContainer(container);
  }

  static ByteString text(String text) {
    return ByteString.copyFromUtf8(wellFormed(text));
  }

  /** Java encodes a lone surrogate as {@code ?}, which would make different keys equal. */
  static String wellFormed(String text) {
    int index = 0;
    while (index < text.length()) {
      int point = text.codePointAt(index);
      if (point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) {
        throw new IllegalArgumentException("a text has a lone surrogate at index " + index);
      }
      index += Character.charCount(point);
    }
    return text;
  }

  static long millis(Duration duration) {
    if (duration.isNegative()) {
      throw new IllegalArgumentException("the duration " + duration + " is negative");
    }
    return duration.toMillis();
  }

  static int limit(int count) {
    if (count < 0) {
      throw new IllegalArgumentException("the limit " + count + " is negative");
    }
    return count;
  }

  static String typeName(Throwable failure) {
    Class<?> type = failure.getClass();
    return (type.isAnonymousClass() ? type.getSuperclass() : type).getSimpleName();
  }

  static Optional<ByteString> value(Result result, int index) {
    var entry = result.getEntries(index);
    return entry.hasValue() ? Optional.of(entry.getValue()) : Optional.empty();
  }

  static ByteString failure(Throwable failure) {
    var trace = new StringWriter();
    failure.printStackTrace(new PrintWriter(trace));
    return ByteString.copyFromUtf8(trace.toString().stripTrailing());
  }
}
