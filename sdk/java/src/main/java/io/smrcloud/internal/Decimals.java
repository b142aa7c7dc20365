package io.smrcloud.internal;

import com.fasterxml.jackson.annotation.JsonFormat;
import java.math.BigDecimal;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JacksonModule;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.deser.std.StdScalarDeserializer;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.std.StdScalarSerializer;

/**
 * Writes a {@link BigDecimal} as text, since the host drops the scale of a number. In an {@code
 * Object} it stays a number, because text would be read as a String.
 */
final class Decimals {
  // The host's limit for a number.
  private static final int DIGITS_MAX = 4096;

  private Decimals() {}

  /** The attribute of a writer with this class as its key applies outside of properties. */
  enum Form {
    TEXT,
    NUMBER;

    static Form within(JavaType type) {
      if (type.getContentType() != null) {
        return within(type.getContentType());
      }
      Class<?> raw = type.getRawClass();
      return raw != BigDecimal.class && raw.isAssignableFrom(BigDecimal.class) ? NUMBER : TEXT;
    }
  }

  static JacksonModule module() {
    return new SimpleModule("decimals")
        .addSerializer(BigDecimal.class, new Writer(null))
        .addDeserializer(BigDecimal.class, new Reader());
  }

  private static boolean isShort(BigDecimal value) {
    long whole = Math.max((long) value.precision() - value.scale(), 1);
    return whole + Math.max(value.scale(), 0) <= DIGITS_MAX;
  }

  private static final class Writer extends StdScalarSerializer<BigDecimal> {
    // Null outside of a property.
    private final Form form;

    Writer(Form form) {
      super(BigDecimal.class);
      this.form = form;
    }

    @Override
    public ValueSerializer<?> createContextual(
        SerializationContext context, BeanProperty property) {
      if (property == null) {
        return this;
      }
      JsonFormat.Shape shape = findFormatOverrides(context, property, BigDecimal.class).getShape();
      return new Writer(shape.isNumeric() ? Form.NUMBER : Form.within(property.getType()));
    }

    @Override
    public void serialize(BigDecimal value, JsonGenerator out, SerializationContext context) {
      if ((form == null ? context.getAttribute(Form.class) : form) == Form.NUMBER) {
        out.writeNumber(value);
      } else {
        // The reader refuses a long one, and names the field.
        out.writeString(isShort(value) ? value.toPlainString() : value.toString());
      }
    }
  }

  private static final class Reader extends StdScalarDeserializer<BigDecimal> {
    Reader() {
      super(BigDecimal.class);
    }

    @Override
    public BigDecimal deserialize(JsonParser parser, DeserializationContext context) {
      String text = parser.currentToken().isScalarValue() ? parser.getString() : "";
      try {
        // The time to parse a text grows with the square of its length.
        var value = new BigDecimal(text.length() > 2 * DIGITS_MAX ? "" : text);
        return isShort(value) ? value : refuse(context);
      } catch (NumberFormatException _) {
        return refuse(context);
      }
    }

    private static BigDecimal refuse(DeserializationContext context) {
      String reason = "expected a finite decimal of at most " + DIGITS_MAX + " digits";
      throw context.instantiationException(BigDecimal.class, new IllegalArgumentException(reason));
    }
  }
}
