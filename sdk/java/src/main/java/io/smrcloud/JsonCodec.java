package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.internal.Json;
import java.lang.reflect.Type;
import java.util.Map;
import java.util.Optional;
import tools.jackson.core.JacksonException;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.cfg.DateTimeFeature;

/** Values as JSON. Missing and unknown fields are accepted, so a new version can read old state. */
final class JsonCodec<V> implements Codec<V> {
  private final ObjectReader reader;
  private final ObjectWriter writer;

  /** Jackson inspects the type here, and not during the first command. */
  JsonCodec(Type type) {
    JavaType resolved = Json.MAPPER.constructType(type);
    // By default, Jackson gives each time back in UTC.
    reader =
        Json.strictReaderFor(resolved).without(DateTimeFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE);
    writer = writerFor(resolved);
  }

  private JsonCodec(ObjectReader reader, ObjectWriter writer) {
    this.reader = reader;
    this.writer = writer;
  }

  static <V> JsonCodec<V> of(Class<V> type) {
    return new JsonCodec<>(type);
  }

  static <V> JsonCodec<V> of(TypeReference<V> type) {
    return new JsonCodec<>(type.getType());
  }

  JavaType type() {
    return reader.getValueType();
  }

  /** Writes a value, or a part of it with this type, as it is stored. */
  static ObjectWriter writerFor(JavaType type) {
    return Json.writerFor(type).with(DateTimeFeature.WRITE_DATES_WITH_ZONE_ID);
  }

  /** Clients in other languages read events, so their times have no name of a zone. */
  Codec<V> forEvents() {
    return new Events<>(
        new JsonCodec<>(reader, writer.without(DateTimeFeature.WRITE_DATES_WITH_ZONE_ID)));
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
  public Optional<JsonCodec<V>> asJson() {
    return Optional.of(this);
  }

  @Override
  public V checkSample(ByteString stored) {
    byte[] json = stored.toByteArray();
    V value;
    try {
      // Only Jackson knows whether an alias or a creator reads a field that the record lacks.
      value =
          Json.readExactly(reader.with(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES), json);
    } catch (JacksonException _) {
      value = decode(stored);
      Renames.check(Json.MAPPER.readTree(json), reader.getValueType());
    }
    return value;
  }

  private record Events<V>(JsonCodec<V> json) implements Codec<V> {
    @Override
    public ByteString encode(V event) {
      return json.encode(event);
    }

    @Override
    public V decode(ByteString stored) {
      return json.decode(stored);
    }

    @Override
    public Map<String, String> differences(V event, ByteString stored) {
      // Jackson writes only the properties of the declared type, and an interface may have none.
      if (event != null
          && !json.reader.getValueType().hasRawClass(event.getClass())
          && Wire.text(json.writer.forType(Object.class).writeValueAsString(event)).size()
              > stored.size()) {
        return Map.of(
            "", "has fields that its declared type lacks; use @JsonTypeInfo, or declare Object");
      }
      return Omissions.of(event);
    }
  }
}
