package io.smrcloud;

import io.smrcloud.internal.Field;
import io.smrcloud.internal.Json;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.Stream;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.ObjectNode;
import tools.jackson.databind.util.ClassUtil;

/**
 * Derives JSON Schemas. Each record gets one definition, to which the others refer. A type without
 * a known JSON form is an {@link IllegalArgumentException}.
 */
final class Schemas {
  private static final String REFERENCE = "#/components/schemas/";
  private static final Map<Class<?>, String> SCALARS =
      Map.ofEntries(
          Map.entry(Object.class, "{}"),
          Map.entry(JsonNode.class, "{}"),
          Map.entry(Boolean.class, "{'type':'boolean'}"),
          Map.entry(Byte.class, integer(Byte.MIN_VALUE, Byte.MAX_VALUE)),
          Map.entry(Short.class, integer(Short.MIN_VALUE, Short.MAX_VALUE)),
          Map.entry(Integer.class, integer(Integer.MIN_VALUE, Integer.MAX_VALUE)),
          Map.entry(Long.class, integer(Long.MIN_VALUE, Long.MAX_VALUE)),
          Map.entry(BigInteger.class, "{'type':'integer'}"),
          Map.entry(Float.class, "{'type':'number'}"),
          Map.entry(Double.class, "{'type':'number'}"),
          Map.entry(BigDecimal.class, "{'type':'string','format':'decimal'}"),
          Map.entry(String.class, "{'type':'string'}"),
          Map.entry(Character.class, "{'type':'string','minLength':1,'maxLength':1}"),
          Map.entry(byte[].class, "{'type':'string','contentEncoding':'base64','format':'byte'}"),
          Map.entry(UUID.class, "{'type':'string','format':'uuid'}"),
          Map.entry(Instant.class, "{'type':'string','format':'date-time'}"),
          Map.entry(OffsetDateTime.class, "{'type':'string','format':'date-time'}"),
          Map.entry(LocalDate.class, "{'type':'string','format':'date'}"),
          Map.entry(LocalDateTime.class, "{'type':'string','format':'local-date-time'}"),
          Map.entry(LocalTime.class, "{'type':'string'}"),
          Map.entry(Duration.class, "{'type':'string'}"));
  // The further forms that a parameter takes.
  private static final Map<Class<?>, String> INPUTS =
      Map.of(
          BigDecimal.class,
          "{'type':'number'}",
          byte[].class,
          "{'type':'object','format':'binary','properties':{'base64':{'type':'string'}},"
              + "'required':['base64'],'additionalProperties':false}");

  private final Map<Definition, String> names = new HashMap<>();
  private final Map<String, JsonNode> definitions = new TreeMap<>();
  private boolean isOfParameter;

  /** A record has a second schema if parameters take further forms of it. */
  private record Definition(JavaType record, boolean isInput) {}

  /** Whether a type has the form of an array. Jackson writes bytes and characters as a string. */
  static boolean isList(JavaType type) {
    return type.isTypeOrSubTypeOf(Collection.class)
        || type.isArrayType() && !type.hasRawClass(byte[].class) && !type.hasRawClass(char[].class);
  }

  /**
   * Holds for {@code anyOf}, which a result uses only for null, and for the schema of any value.
   */
  static boolean allowsNull(JsonNode schema) {
    return !schema.has("type") && !schema.has("$ref") && !schema.has("enum");
  }

  /** The schema of a type with its definitions, as JSON text. Empty if the type has none. */
  static Optional<String> standalone(JavaType type) {
    try {
      var schemas = new Schemas();
      ObjectNode schema = schemas.of(type);
      schema.putObject("$defs").setAll(schemas.definitions);
      return Optional.of(schema.toString().replace(REFERENCE, "#/$defs/"));
    } catch (RuntimeException _) {
      return Optional.empty();
    }
  }

  /** The definitions as JSON text. */
  Map<String, String> named() {
    Map<String, String> named = new TreeMap<>();
    definitions.forEach((name, schema) -> named.put(name, schema.toString()));
    return named;
  }

  /** The schema of a value that is not null, with references followed. */
  JsonNode resolved(JsonNode schema) {
    if (schema.has("anyOf")) {
      return resolved(schema.get("anyOf").get(0));
    }
    return schema.has("$ref")
        ? resolved(definitions.get(schema.get("$ref").asString().substring(REFERENCE.length())))
        : schema;
  }

  ObjectNode ofParameter(Field field) {
    isOfParameter = true;
    try {
      return of(field);
    } finally {
      isOfParameter = false;
    }
  }

  private ObjectNode of(Field field) {
    try {
      boolean needsNull = field.isNullable() && !field.type().isReferenceType();
      ObjectNode schema = needsNull ? orNull(of(field.type())) : of(field.type());
      return field.description() == null ? schema : schema.put("description", field.description());
    } catch (IllegalArgumentException cause) {
      throw new IllegalArgumentException(
          "the field `" + field.name() + "`: " + cause.getMessage(), cause);
    }
  }

  ObjectNode of(JavaType type) {
    Class<?> raw = type.getRawClass();
    String scalar = SCALARS.get(type.isPrimitive() ? ClassUtil.wrapperType(raw) : raw);
    if (scalar != null) {
      boolean hasInput = isOfParameter && INPUTS.containsKey(raw);
      String schema = hasInput ? "{'anyOf':[" + scalar + "," + INPUTS.get(raw) + "]}" : scalar;
      return (ObjectNode) Json.MAPPER.readTree(schema.replace('\'', '"'));
    } else if (type.isReferenceType()) {
      return orNull(of(type.getReferencedType()));
    } else if (raw.isEnum()) {
      return ofEnum(raw);
    } else if (raw.isRecord()) {
      return object().put("$ref", REFERENCE + define(type));
    } else if (isList(type)) {
      return ofList(type);
    } else if (type.isMapLikeType()) {
      return ofMap(type);
    }
    throw new IllegalArgumentException(
        type.toCanonical() + " has no schema; use a record, enum, list, map, number or text");
  }

  private ObjectNode ofList(JavaType type) {
    if (type.hasRawClass(Set.class) || type.hasRawClass(HashSet.class)) {
      throw new IllegalArgumentException(
          "the order of " + type.toCanonical() + " may differ on replicas; use List or SortedSet");
    }
    return object().put("type", "array").set("items", of(type.getContentType()));
  }

  private ObjectNode ofMap(JavaType type) {
    JavaType key = type.getKeyType();
    boolean isScalar = SCALARS.containsKey(key.getRawClass()) && !key.isArrayType();
    if (!isScalar && !key.isEnumType()) {
      throw new IllegalArgumentException("the keys of " + type.toCanonical() + " are not text");
    }
    ObjectNode schema = object().put("type", "object");
    ObjectNode keys = of(key);
    switch (keys.path("type").asString("")) {
      case "integer" -> schema.putObject("propertyNames").put("pattern", "^-?[0-9]+$");
      case "string" -> {
        if (keys.size() > 1) {
          schema.set("propertyNames", keys);
        }
      }
      default -> {}
    }
    return schema.set("additionalProperties", of(type.getContentType()));
  }

  private static ObjectNode ofEnum(Class<?> type) {
    ArrayNode constants = Json.MAPPER.valueToTree(type.getEnumConstants());
    ObjectNode schema = object().set("enum", constants);
    return constants.path(0).isString() ? schema.put("type", "string") : schema;
  }

  /** Takes the name before it looks at the fields, so that they can refer to it. */
  private String define(JavaType record) {
    var definition = new Definition(record, isOfParameter && hasInputs(record, new HashSet<>()));
    if (!names.containsKey(definition)) {
      String base = name(record) + (definition.isInput() ? "Input" : "");
      String name = base;
      for (int number = 2; names.containsValue(name); number++) {
        name = base + number;
      }
      names.put(definition, name);
      Optional<JavaType> wrapped = Field.wrapped(record);
      definitions.put(name, wrapped.isPresent() ? of(wrapped.get()) : ofFields(record));
    }
    return names.get(definition);
  }

  private static boolean hasInputs(JavaType type, Set<JavaType> seen) {
    if (INPUTS.containsKey(type.getRawClass())) {
      return true;
    }
    if (!type.isRecordType()) {
      return type.getContentType() != null && hasInputs(type.getContentType(), seen);
    }
    var parts =
        Stream.concat(
            Field.wrapped(type).stream(),
            Field.properties(type).stream().map(BeanProperty::getType));
    return seen.add(type) && parts.anyMatch(part -> hasInputs(part, seen));
  }

  private ObjectNode ofFields(JavaType record) {
    ObjectNode schema = object().put("type", "object").put("additionalProperties", false);
    ObjectNode properties = schema.putObject("properties");
    ArrayNode required = schema.putArray("required");
    for (Field field : Field.of(record)) {
      properties.set(field.name(), field.isInput() ? of(field) : of(field).put("readOnly", true));
      if (field.isInput() && !field.isOptional()) {
        required.add(field.name());
      }
    }
    return schema;
  }

  private static String name(JavaType type) {
    var name = new StringBuilder(type.getRawClass().getSimpleName().replaceAll("\\W", "_"));
    type.getBindings().getTypeParameters().forEach(argument -> name.append(name(argument)));
    return name.toString();
  }

  private static ObjectNode orNull(ObjectNode schema) {
    ObjectNode either =
        schema.has("anyOf")
            ? schema
            : object().set("anyOf", Json.MAPPER.createArrayNode().add(schema));
    either.withArrayProperty("anyOf").addObject().put("type", "null");
    return either;
  }

  private static ObjectNode object() {
    return Json.MAPPER.createObjectNode();
  }

  private static String integer(long least, long most) {
    return "{'type':'integer','minimum':" + least + ",'maximum':" + most + "}";
  }
}
