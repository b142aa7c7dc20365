package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.internal.Json;
import java.lang.reflect.Type;
import tools.jackson.core.JacksonException;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;

/** Values as JSON. Missing and unknown fields are accepted, so a new version can read old state. */
final class JsonCodec<V> implements Codec<V> {
  private final ObjectReader reader;
  private final ObjectWriter writer;

  /** Jackson inspects the type here, and not during the first command. */
  private JsonCodec(Type type) {
    JavaType resolved = Json.MAPPER.constructType(type);
    reader = Json.MAPPER.readerFor(resolved);
    writer = Json.MAPPER.writerFor(resolved);
  }

  static <V> Codec<V> of(Class<V> type) {
    return new JsonCodec<>(type);
  }

  static <V> Codec<V> of(TypeReference<V> type) {
    return new JsonCodec<>(type.getType());
  }

  @Override
  public ByteString encode(V value) {
    return Wire.text(Json.write(writer, value));
  }

  @Override
  public V decode(ByteString stored) {
    return Json.readExactly(reader, stored.toByteArray());
  }

  @Override
  public ByteString checkSample(ByteString stored) {
    byte[] json = stored.toByteArray();
    V value;
    try {
      // Only Jackson knows whether an alias or a creator reads a field that the record lacks.
      value =
          Json.readExactly(reader.with(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES), json);
    } catch (JacksonException unknownField) {
      value = decode(stored);
      Renames.check(Json.MAPPER.readTree(json), reader.getValueType());
    }
    return encode(value);
  }
}
