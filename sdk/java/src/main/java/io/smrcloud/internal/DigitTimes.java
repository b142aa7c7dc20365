package io.smrcloud.internal;

import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.time.temporal.TemporalAccessor;
import java.util.Calendar;
import java.util.Date;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JacksonModule;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.std.DelegatingDeserializer;
import tools.jackson.databind.module.SimpleModule;

/**
 * Jackson reads the text {@code "20270203"} as a count since 1970. This refuses such a text, if the
 * reader is from {@link Json#strictReaderFor}.
 */
final class DigitTimes extends DelegatingDeserializer {
  private static final Pattern NUMBER = Pattern.compile("\\s*(-?\\d{1,18})(\\.\\d*)?\\s*");
  private static final List<Class<?>> TYPES =
      List.of(Instant.class, OffsetDateTime.class, ZonedDateTime.class, Date.class, Calendar.class);

  private DigitTimes(ValueDeserializer<?> reader) {
    super(reader);
  }

  static JacksonModule module() {
    return new SimpleModule("digit times").setDeserializerModifier(new Modifier());
  }

  @Override
  protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> reader) {
    return new DigitTimes(reader);
  }

  @Override
  public Object deserialize(JsonParser parser, DeserializationContext context) {
    Matcher number =
        NUMBER.matcher(parser.hasToken(JsonToken.VALUE_STRING) ? parser.getString() : "");
    Object time = super.deserialize(parser, context);
    if (number.matches()
        && isCount(time, Long.parseLong(number.group(1)))
        && context.getAttribute(DigitTimes.class) != null) {
      throw new IllegalArgumentException(
          "a text of digits for the type "
              + time.getClass().getSimpleName()
              + " would be counted from 1970; write a time as 2027-02-03T09:30:00Z");
    }
    return time;
  }

  /** False where a pattern of {@code @JsonFormat} has read the digits. */
  private static boolean isCount(Object time, long number) {
    return switch (time) {
      case TemporalAccessor temporal ->
          Math.abs(Instant.from(temporal).getEpochSecond() - number) <= 1;
      case Date date -> date.getTime() == number;
      case Calendar calendar -> calendar.getTimeInMillis() == number;
      case null, default -> false;
    };
  }

  private static final class Modifier extends ValueDeserializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public ValueDeserializer<?> modifyDeserializer(
        DeserializationConfig config, BeanDescription.Supplier bean, ValueDeserializer<?> reader) {
      boolean isTime = TYPES.stream().anyMatch(type -> type.isAssignableFrom(bean.getBeanClass()));
      return isTime ? new DigitTimes(reader) : reader;
    }
  }
}
