package io.smrcloud;

import com.google.protobuf.ByteString;
import java.util.Map;
import java.util.Optional;

/** Reads each value that it writes, and refuses the fields that would come back changed. */
record CheckedCodec<V>(String container, Codec<V> json) implements Codec<V> {
  @Override
  public ByteString encode(V value) {
    ByteString stored = json.encode(value);
    differences(value, stored).forEach(this::refuse);
    return stored;
  }

  @Override
  public V decode(ByteString stored) {
    return json.decode(stored);
  }

  @Override
  public Optional<JsonCodec<V>> asJson() {
    return json.asJson();
  }

  @Override
  public Map<String, String> differences(V value, ByteString stored) {
    try {
      return json.differences(value, stored);
    } catch (RuntimeException | AssertionError failure) {
      return Map.of("", "could not be read again (" + failure.getMessage() + "); change its type");
    }
  }

  private void refuse(String path, String reason) {
    String part = path.isEmpty() ? "it" : "the field `" + path + "`";
    throw new IllegalArgumentException(
        "`" + container + "` cannot store a value as it is: " + part + " " + reason);
  }
}
