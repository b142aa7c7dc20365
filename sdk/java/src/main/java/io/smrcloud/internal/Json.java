package io.smrcloud.internal;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.Type;
import java.util.Locale;
import java.util.Map;
import tools.jackson.core.JacksonException;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.SerializationFeature;
import tools.jackson.databind.json.JsonMapper;

/** The JSON form of values, which application, client and test kit share. Not part of the API. */
public final class Json {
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

  /** Accepts missing and unknown fields, so that a new version can read old state. */
  public static final JsonMapper MAPPER =
      JsonMapper.builder(FACTORY)
          .annotationIntrospector(new TimePatterns())
          .addModule(ExactParser.forBufferedValues())
          .addModule(DigitTimes.module())
          .addModule(Decimals.module())
          .addModule(WrappedBytes.forReading())
          .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .disable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
          .defaultLocale(Locale.ROOT)
          .build();

  private Json() {}

  /** For stored values and arguments. It refuses a text of digits where a time is expected. */
  public static ObjectReader strictReaderFor(Type type) {
    return MAPPER.readerFor(MAPPER.constructType(type)).withAttribute(DigitTimes.class, true);
  }

  /** Writes each BigDecimal in the form that this type reads as one. */
  public static ObjectWriter writerFor(Type type) {
    JavaType resolved = MAPPER.constructType(type);
    return MAPPER
        .writerFor(resolved)
        .withAttribute(Decimals.Form.class, Decimals.Form.within(resolved));
  }

  /** Throws if the value has a number that is not finite. */
  public static String write(ObjectWriter writer, Object value) {
    String json = writer.writeValueAsString(value);
    // Jackson cannot refuse these numbers when it writes. Its parser distinguishes them from text.
    if (json.contains("NaN") || json.contains("Infinity")) {
      try {
        MAPPER.readTree(json);
      } catch (JacksonException cause) {
        throw new IllegalArgumentException("JSON cannot hold NaN or an infinite number", cause);
      }
    }
    return json;
  }

  /** The named arguments of a command, from a record, a map or null. */
  public static String arguments(Object arguments) {
    String json = arguments == null ? "{}" : write(Arguments.WRITER, arguments);
    if (!json.startsWith("{")) {
      throw new IllegalArgumentException("the arguments of a command must be a record or a map");
    }
    if (!UTF_8.newEncoder().canEncode(json)) {
      throw new IllegalArgumentException("an argument has a lone surrogate");
    }
    if (!(arguments instanceof Record)) {
      return json;
    }
    // The host refuses a member that is no parameter.
    Map<String, Object> members = read(MAPPER.readerFor(Map.class), json.getBytes(UTF_8));
    for (Field field : Field.of(MAPPER.constructType(arguments.getClass()))) {
      if (!field.isInput()) {
        members.remove(field.name());
      }
    }
    return writerFor(Object.class).writeValueAsString(members);
  }

  /** JSON as an argument of a command: a string loses its quotes. */
  public static String word(String json) {
    if (json.startsWith("\"")) {
      return MAPPER.readValue(json, String.class);
    }
    return json.contains("{") ? sorted(json) : json;
  }

  /** Throws if a float would round a number. */
  public static <V> V readExactly(ObjectReader reader, byte[] json) {
    return read(reader, json, ExactParser.Rounding.FAILS);
  }

  /** Gives a float the nearest value. All other numbers are exact. */
  public static <V> V read(ObjectReader reader, byte[] json) {
    return read(reader, json, ExactParser.Rounding.ALLOWED);
  }

  private static <V> V read(ObjectReader reader, byte[] json, ExactParser.Rounding rounding) {
    try (var parser = new ExactParser(reader.createParser(json), rounding)) {
      return reader.readValue(parser);
    }
  }

  /**
   * Only a caller builds it. A program in another language would take Base64 text for the bytes.
   */
  private static final class Arguments {
    static final ObjectWriter WRITER =
        MAPPER.rebuild().addModule(WrappedBytes.forWriting()).build().writer();
  }

  /** The other SDKs sort keys too, and builds in several languages must give equal words. */
  private static String sorted(String json) {
    Object tree = read(MAPPER.readerFor(Object.class), json.getBytes(UTF_8));
    return writerFor(Object.class)
        .with(SerializationFeature.ORDER_MAP_ENTRIES_BY_KEYS)
        .writeValueAsString(tree);
  }
}
