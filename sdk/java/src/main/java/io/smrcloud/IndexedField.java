package io.smrcloud;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import io.smrcloud.internal.Field;
import io.smrcloud.internal.Json;
import io.smrcloud.proto.Index.Order;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Period;
import java.time.ZonedDateTime;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonPointer;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.JacksonSerializable;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.annotation.JsonSerialize;
import tools.jackson.databind.jsontype.TypeSerializer;
import tools.jackson.databind.ser.BeanPropertyWriter;
import tools.jackson.databind.util.ClassUtil;

/** A field in the type of a row. It encodes the values of a query as that field is stored. */
final class IndexedField {
  private static final JavaType ANY = Json.MAPPER.constructType(Object.class);
  private static final ZonedDateTime SAMPLE = ZonedDateTime.parse("2027-02-20T09:30:00Z");
  private static final List<Object> TIMES =
      List.of(
          SAMPLE,
          SAMPLE.toInstant(),
          SAMPLE.toOffsetDateTime(),
          SAMPLE.toLocalDateTime(),
          Date.from(SAMPLE.toInstant()));
  private static final Pattern TIME =
      Pattern.compile("\"2027-02-\\d\\d[T ][\\d:.]+(Z|[+-]\\d\\d:\\d\\d)?(\\[.*])?\"");

  private final String place;
  private final ObjectWriter writer;
  private final List<Member> members = new ArrayList<>();
  private final Member member;
  private final String pointer;
  private final Order order;

  /** Each step of a path such as {@code address.city} is a name in JSON or in Java. */
  IndexedField(JsonCodec<?> row, String path, String index) {
    place = index + ", field `" + path + "`";
    var found = new Member("", row.type(), null);
    var steps = JsonPointer.empty();
    for (String step : path.split("\\.", -1)) {
      found = memberOf(found.content(), step);
      steps = steps.appendProperty(found.name());
      members.add(found);
    }
    member = found;
    writer = JsonCodec.writerFor(found.content()).forType(Object.class);
    pointer = steps.toString();
    requireSortable(found.content());
    order = findOrder();
  }

  String pointer() {
    return pointer;
  }

  /** The members from the row to the field. */
  List<Member> path() {
    return members;
  }

  boolean isTime() {
    return Temporal.class.isAssignableFrom(member.boxed())
        || Date.class.isAssignableFrom(member.boxed());
  }

  Order order() {
    return order;
  }

  String encode(Object given) {
    Object value = given instanceof Optional<?> optional ? optional.orElse(null) : given;
    if (value instanceof Number number && member.isNumber() && !member.takes(value)) {
      Optional<Object> converted = withoutLoss(number);
      if (converted.isEmpty()) {
        return Json.write(Json.writerFor(Object.class), number);
      }
      value = converted.get();
    }
    if (value == null || member.isUntyped()) {
      return Wire.wellFormed(Json.write(writer, value));
    }
    if (!member.takes(value)) {
      throw mistake(
          "it has the type " + member.boxed().getName() + ", not " + value.getClass().getName());
    }
    return Wire.wellFormed(Json.write(writer, member.holding(value)));
  }

  /** Empty for a bound such as 2.5 for a field of integers. */
  private Optional<Object> withoutLoss(Number number) {
    try {
      Object converted = Json.MAPPER.readValue(number.toString(), member.boxed());
      var exact = new BigDecimal(number.toString());
      return Optional.of(converted)
          .filter(each -> new BigDecimal(each.toString()).compareTo(exact) == 0);
    } catch (JacksonException | NumberFormatException _) {
      return Optional.empty();
    }
  }

  /** An annotation may ask for any text, so a sample shows whether the host can read it. */
  private Order findOrder() {
    for (Object time : TIMES) {
      if (member.boxed() == time.getClass() && TIME.matcher(encode(time)).matches()) {
        return Order.TIME;
      }
    }
    if (Field.wrapped(member.content())
        .filter(type -> type.hasRawClass(BigDecimal.class))
        .isPresent()) {
      return Order.NUMBER;
    }
    return member.isNumber() && encode(123).matches("\"123(\\.0+)?\"") ? Order.NUMBER : Order.BYTES;
  }

  private void requireSortable(JavaType type) {
    boolean nests =
        Schemas.isList(type)
            || type.isMapLikeType()
            || type.isRecordType() && Field.wrapped(type).isEmpty();
    if (nests && !member.hasOwnSerializer()) {
      throw mistake("it is not stored as text, a number or a boolean");
    }
    for (Object length : List.of(Duration.ZERO, Period.ZERO)) {
      if (type.hasRawClass(length.getClass()) && encode(length).startsWith("\"P")) {
        throw mistake("it is stored as text, where PT10S precedes PT9S; store a number");
      }
    }
  }

  private Member memberOf(JavaType type, String name) {
    if (type.isMapLikeType()) {
      return new Member(name, type.getContentType(), null);
    }
    List<Member> all = membersOf(type);
    Optional<Member> found =
        all.stream()
            .filter(each -> each.name().equals(name))
            .findFirst()
            .or(() -> all.stream().filter(each -> each.hasJavaName(name)).findFirst());
    if (found.isEmpty() && !mayHaveAnyField(type)) {
      List<String> names = all.stream().map(Member::name).distinct().toList();
      throw mistake("the type has no field `" + name + "`; it has " + names);
    }
    return found.orElse(new Member(name, ANY, null));
  }

  private static boolean mayHaveAnyField(JavaType type) {
    return type.isJavaLangObject()
        || !type.isConcrete() && !type.isContainerType() && !type.getRawClass().isSealed()
        || type.isTypeOrSubTypeOf(JsonNode.class);
  }

  private static List<Member> membersOf(JavaType type) {
    List<Member> members = new ArrayList<>();
    Class<?> raw = type.getRawClass();
    for (Class<?> permitted : raw.isSealed() ? raw.getPermittedSubclasses() : new Class<?>[0]) {
      members.addAll(membersOf(Json.MAPPER.constructType(permitted)));
    }
    for (BeanProperty property : Field.properties(type)) {
      members.add(new Member(property.getName(), property.getType(), property));
    }
    JsonTypeInfo tag = raw.getAnnotation(JsonTypeInfo.class);
    if (tag != null && tag.use().getDefaultPropertyName() != null) {
      String name = tag.property().isEmpty() ? tag.use().getDefaultPropertyName() : tag.property();
      members.add(new Member(name, ANY, null));
    }
    return members;
  }

  private IllegalArgumentException mistake(String reason) {
    return new IllegalArgumentException(place + ": " + reason);
  }

  /** The property is null unless a class declares the member. */
  record Member(String name, JavaType type, BeanProperty property) {
    JavaType content() {
      return type.isReferenceType() ? type.getReferencedType() : type;
    }

    Class<?> boxed() {
      Class<?> raw = content().getRawClass();
      return raw.isPrimitive() ? ClassUtil.wrapperType(raw) : raw;
    }

    boolean takes(Object value) {
      return boxed().isInstance(value);
    }

    boolean isNumber() {
      return Number.class.isAssignableFrom(boxed());
    }

    boolean isUntyped() {
      return boxed() == Object.class || boxed() == JsonNode.class;
    }

    boolean hasJavaName(String javaName) {
      return property != null && property.getMember().getName().equals(javaName);
    }

    boolean hasOwnSerializer() {
      return boxed().isAnnotationPresent(JsonSerialize.class)
          || property != null && property.getAnnotation(JsonSerialize.class) != null;
    }

    Object holding(Object value) {
      boolean isOptional = type.hasRawClass(Optional.class);
      // OptionalInt and its kin are written as their number.
      if (property instanceof BeanPropertyWriter written
          && (isOptional || !type.isReferenceType())) {
        return new AsProperty(written, isOptional ? Optional.of(value) : value);
      }
      return value;
    }
  }

  /** Is written with the annotations of the property, such as {@code JsonFormat}. */
  private record AsProperty(BeanPropertyWriter property, Object value)
      implements JacksonSerializable {
    @Override
    public void serialize(JsonGenerator out, SerializationContext context) {
      var serializer =
          property.hasSerializer()
              ? property.getSerializer()
              : context.findPrimaryPropertySerializer(value.getClass(), property);
      serializer.serialize(value, out, context);
    }

    @Override
    public void serializeWithType(
        JsonGenerator out, SerializationContext context, TypeSerializer tags) {
      serialize(out, context);
    }
  }
}
