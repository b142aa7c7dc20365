package io.smrcloud.internal;

import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JacksonModule;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.std.DelegatingDeserializer;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.std.StdScalarSerializer;
import tools.jackson.databind.type.ArrayType;

/** Bytes as {@code {"base64": "..."}}, the form that programs in all languages read. */
final class WrappedBytes extends DelegatingDeserializer {
  private static final String MEMBER = "base64";

  private WrappedBytes(ValueDeserializer<?> reader) {
    super(reader);
  }

  /** Reads this form beside Base64 text. */
  static JacksonModule forReading() {
    return new SimpleModule("wrapped bytes").setDeserializerModifier(new Modifier());
  }

  static JacksonModule forWriting() {
    return new SimpleModule("bytes of arguments").addSerializer(byte[].class, new Writer());
  }

  @Override
  protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> reader) {
    return new WrappedBytes(reader);
  }

  @Override
  public Object deserialize(JsonParser parser, DeserializationContext context) {
    if (!parser.isExpectedStartObjectToken()) {
      return super.deserialize(parser, context);
    }
    var wrapped = context.readTree(parser);
    return wrapped.size() == 1 && wrapped.path(MEMBER).isString()
        ? context.readTreeAsValue(wrapped.get(MEMBER), byte[].class)
        : context.reportInputMismatch(this, "an object of bytes has only the text `base64`");
  }

  private static final class Writer extends StdScalarSerializer<byte[]> {
    Writer() {
      super(byte[].class);
    }

    @Override
    public void serialize(byte[] value, JsonGenerator out, SerializationContext context) {
      out.writeStartObject().writeBinaryProperty(MEMBER, value).writeEndObject();
    }
  }

  private static final class Modifier extends ValueDeserializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public ValueDeserializer<?> modifyArrayDeserializer(
        DeserializationConfig config,
        ArrayType type,
        BeanDescription.Supplier bean,
        ValueDeserializer<?> reader) {
      return type.hasRawClass(byte[].class) ? new WrappedBytes(reader) : reader;
    }
  }
}
