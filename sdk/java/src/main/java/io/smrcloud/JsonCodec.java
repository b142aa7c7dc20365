package io.smrcloud;

import com.google.protobuf.ByteString;
import java.util.Locale;
import tools.jackson.core.JacksonException;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.json.JsonMapper;

/** Values as JSON. Missing and unknown fields are accepted, so a new version can read old state. */
final class JsonCodec<V> implements Codec<V> {
  // By default, Jackson writes long numbers and keys of a map, and then refuses to read them.
  private static final StreamReadConstraints LIMITS =
      StreamReadConstraints.builder()
          .maxNameLength(Integer.MAX_VALUE)
          .maxNumberLength(Integer.MAX_VALUE)
          .build();
  private static final JsonFactory FACTORY =
      JsonFactory.builder()
          .streamReadConstraints(LIMITS)
          .addDecorator((factory, generator) -> new ShortestGenerator(generator))
          .build();
  private static final JsonMapper MAPPER =
      JsonMapper.builder(FACTORY)
          .addModule(ExactParser.forBufferedValues())
          .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .disable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
          .defaultLocale(Locale.ROOT)
          .build();

  private final ObjectReader reader;
  private final ObjectWriter writer;

  /** Jackson inspects the type here, and not during the first command. */
  private JsonCodec(JavaType type) {
    reader = MAPPER.readerFor(type);
    writer = MAPPER.writerFor(type);
  }

  static <V> Codec<V> of(Class<V> type) {
    return new JsonCodec<>(MAPPER.constructType(type));
  }

  static <V> Codec<V> of(TypeReference<V> type) {
    return new JsonCodec<>(MAPPER.constructType(type));
  }

  @Override
  public ByteString encode(V value) {
    String json = writer.writeValueAsString(value);
    // Jackson cannot refuse these numbers when it writes. Its parser distinguishes them from text.
    if (json.contains("NaN") || json.contains("Infinity")) {
      try {
        MAPPER.readTree(json);
      } catch (JacksonException cause) {
        throw new IllegalArgumentException("JSON cannot hold NaN or an infinite number", cause);
      }
    }
    return Wire.text(json);
  }

  @Override
  public V decode(ByteString stored) {
    try (var parser = new ExactParser(reader.createParser(stored.toByteArray()))) {
      return reader.readValue(parser);
    }
  }
}
