package io.smrcloud;

import io.smrcloud.IndexedField.Member;
import io.smrcloud.internal.Field;
import io.smrcloud.internal.Json;
import io.smrcloud.proto.Default;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;
import tools.jackson.databind.ser.BeanPropertyWriter;
import tools.jackson.databind.util.ClassUtil;

/**
 * Finds what a type reads in an indexed field, if a stored row lacks the field or a parent.
 *
 * <p>Initialisers and constructors decide that, so the type reads two made-up rows. They differ in
 * their other fields. If the results differ too, the default is computed.
 */
final class Defaults {
  private static final String NULL = "null";
  // It also ends the sample of a recursive type.
  private static final int SAMPLE_DEPTH_MAX = 3;

  private final JsonCodec<?> row;
  private final IndexedField field;
  private final List<Member> path;

  private Defaults(JsonCodec<?> row, IndexedField field) {
    this.row = row;
    this.field = field;
    path = field.path();
  }

  /** The defaults that are not null, without the position of their field. */
  static List<Default.Builder> of(JsonCodec<?> row, IndexedField field) {
    var defaults = new Defaults(row, field);
    List<Default.Builder> found = new ArrayList<>();
    for (int depth = 0; depth < field.path().size(); depth++) {
      // The host cannot distinguish the subtypes of an interface, and one may never have the field.
      if (!defaults.holder(depth).isConcrete() && !defaults.holder(depth).isMapLikeType()) {
        break;
      }
      defaults.at(depth).ifPresent(found::add);
    }
    return found;
  }

  private enum Gap {
    MISSING,
    NULL
  }

  private Optional<Default.Builder> at(int depth) {
    var found = Default.newBuilder().setDepth(depth);
    Optional<String> value = read(depth, Gap.MISSING, 1);
    if (value.isEmpty()) {
      return declared(path.get(depth), found);
    }
    boolean isConstant = value.equals(read(depth, Gap.MISSING, 2));
    if (isConstant && value.get().equals(NULL)) {
      return Optional.empty();
    }
    // A time or an id may be from the start of the process.
    if (isConstant && !field.isTime() && path.getLast().boxed() != UUID.class) {
      found.setValue(value.get());
    }
    return Optional.of(found.setReplacesNull(!read(depth, Gap.NULL, 1).orElse(NULL).equals(NULL)));
  }

  /** For a type that refuses the made-up rows. Its constructor may fill in any value. */
  private Optional<Default.Builder> declared(Member member, Default.Builder found) {
    if (member.type().isPrimitive()) {
      Object zero = ClassUtil.defaultValue(member.type().getRawClass());
      return Optional.of(found.setValue(field.encode(zero)).setReplacesNull(true));
    }
    boolean mayBeAbsent =
        member.type().isReferenceType()
            || !(member.property() instanceof BeanPropertyWriter property)
            || property.willSuppressNulls();
    return mayBeAbsent ? Optional.empty() : Optional.of(found);
  }

  /** The JSON of the field. Empty if the type refuses the row. */
  private Optional<String> read(int depth, Gap gap, int variant) {
    ObjectNode stored = sampleOfFields(holder(depth), variant, 0);
    if (gap == Gap.NULL) {
      stored.putNull(path.get(depth).name());
    } else {
      stored.remove(path.get(depth).name());
    }
    for (int outer = depth - 1; outer >= 0; outer--) {
      stored = sampleOfFields(holder(outer), variant, 0).set(path.get(outer).name(), stored);
    }
    try {
      Object value = row.decode(Wire.text(stored.toString()));
      for (Member member : path) {
        value = contentOf(valueOf(member, value));
      }
      return Optional.of(field.encode(value));
    } catch (Exception | AssertionError _) {
      return Optional.empty();
    }
  }

  private JavaType holder(int depth) {
    return depth == 0 ? row.type() : path.get(depth - 1).content();
  }

  private static Object valueOf(Member member, Object holder) throws Exception {
    if (holder != null && member.property() instanceof BeanPropertyWriter property) {
      return property.get(holder);
    }
    return holder instanceof Map<?, ?> map ? map.get(member.name()) : null;
  }

  private static Object contentOf(Object value) {
    return switch (value) {
      case Optional<?> optional -> optional.orElse(null);
      case OptionalInt optional -> optional.isPresent() ? optional.getAsInt() : null;
      case OptionalLong optional -> optional.isPresent() ? optional.getAsLong() : null;
      case OptionalDouble optional -> optional.isPresent() ? optional.getAsDouble() : null;
      case null, default -> value;
    };
  }

  private static ObjectNode sampleOfFields(JavaType type, int variant, int depth) {
    ObjectNode sample = Json.MAPPER.createObjectNode();
    // Only a constructor insists on fields, and a record has all of them there.
    if (type.isRecordType() && depth < SAMPLE_DEPTH_MAX) {
      for (var property : Field.properties(type)) {
        sample.set(property.getName(), sample(property.getType(), variant, depth + 1));
      }
    }
    return sample;
  }

  private static JsonNode sample(JavaType type, int variant, int depth) {
    var nodes = JsonNodeFactory.instance;
    Class<?> raw =
        type.isPrimitive() ? ClassUtil.wrapperType(type.getRawClass()) : type.getRawClass();
    if (type.isRecordType()) {
      return Field.wrapped(type)
          .map(inner -> sample(inner, variant, depth))
          .orElseGet(() -> sampleOfFields(type, variant, depth));
    } else if (Number.class.isAssignableFrom(raw)) {
      return nodes.numberNode(variant);
    } else if (raw.isEnum() && raw.getEnumConstants().length > 0) {
      return Json.MAPPER.valueToTree(
          raw.getEnumConstants()[variant % raw.getEnumConstants().length]);
    } else if (Schemas.isList(type)) {
      return nodes.arrayNode();
    }
    return sampleByName(raw.getSimpleName(), variant);
  }

  private static JsonNode sampleByName(String type, int variant) {
    var nodes = JsonNodeFactory.instance;
    return switch (type) {
      case "Boolean" -> nodes.booleanNode(variant == 1);
      case "Map" -> nodes.objectNode();
      case "String" -> nodes.stringNode("sample" + variant);
      case "UUID" -> nodes.stringNode(new UUID(0, variant).toString());
      case "Instant", "OffsetDateTime", "ZonedDateTime" ->
          nodes.stringNode("200" + variant + "-01-01T00:00:00Z");
      case "LocalDateTime" -> nodes.stringNode("200" + variant + "-01-01T00:00:00");
      case "LocalDate" -> nodes.stringNode("200" + variant + "-01-01");
      default -> nodes.nullNode();
    };
  }
}
