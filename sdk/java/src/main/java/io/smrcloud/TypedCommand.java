package io.smrcloud;

import io.smrcloud.internal.Field;
import io.smrcloud.internal.Json;
import io.smrcloud.proto.Command;
import io.smrcloud.proto.Start;
import io.smrcloud.proto.Step;
import java.lang.reflect.Type;
import java.util.List;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.ObjectWriter;
import tools.jackson.databind.exc.ValueInstantiationException;

/** Declares a command by the types of its handler, decodes its arguments and encodes its result. */
final class TypedCommand<A, R> implements Program.Code {
  private final Schemas schemas;
  private final Handler.Typed<A, R> handler;
  private final Command.Builder declared = Command.newBuilder();
  // Null without arguments.
  private final ObjectReader reader;
  // Both are null if the result is a plain reply.
  private final ObjectWriter writer;
  private final JsonNode resultSchema;

  TypedCommand(
      Schemas schemas, String usage, Class<A> arguments, Type result, Handler.Typed<A, R> handler) {
    this.schemas = schemas;
    this.handler = handler;
    JavaType resultType = Json.MAPPER.constructType(result);
    boolean isPlain = result == String.class || result == byte[].class || result == Void.class;
    try {
      Usage.declare(declared, usage, fields(arguments), schemas);
      resultSchema = isPlain ? null : schemas.of(resultType);
    } catch (IllegalArgumentException cause) {
      throw new IllegalArgumentException(
          "cannot declare the command `" + usage + "`: " + cause.getMessage(), cause);
    }
    reader = arguments == Void.class ? null : Json.strictReaderFor(arguments);
    writer = isPlain ? null : Json.writerFor(resultType);
    declared.setResultSchema(isPlain ? "" : resultSchema.toString());
  }

  Command declared() {
    return declared.build();
  }

  @Override
  public void execute(Context ctx, Start start, Step.Builder last) throws Exception {
    A arguments = reader == null ? null : arguments(start);
    if (start.getOnlyDecodes()) {
      last.setReply(Program.OK);
      return;
    }
    R result = handler.handle(ctx, arguments);
    if (writer == null) {
      Program.endWith(result, last);
      return;
    }
    String json = Json.write(writer, result);
    requireValues(Json.MAPPER.readTree(json), resultSchema, "result");
    last.setResultBytes(Wire.text(json));
  }

  private static List<Field> fields(Class<?> arguments) {
    if (arguments == Void.class) {
      return List.of();
    }
    if (!arguments.isRecord() || Field.wrapped(Json.MAPPER.constructType(arguments)).isPresent()) {
      throw new IllegalArgumentException(
          "its arguments have the type " + arguments.getName() + "; use a record of fields");
    }
    return Field.of(Json.MAPPER.constructType(arguments)).stream().filter(Field::isInput).toList();
  }

  private A arguments(Start start) {
    String json = start.getTypedArguments();
    try {
      return Json.read(reader, Wire.text(json.isEmpty() ? "{}" : json).toByteArray());
    } catch (JacksonException failure) {
      var path = new StringBuilder();
      for (var step : failure.getPath()) {
        String name = step.getPropertyName();
        path.append(name == null ? "[" + step.getIndex() + "]" : "." + name);
      }
      String place = path.isEmpty() ? "" : "argument `" + path.substring(1) + "`: ";
      throw new Refusal(place + reason(failure));
    }
  }

  /** Only the application's own texts are used: those of Jackson and the JVM may differ. */
  private static String reason(JacksonException failure) {
    if (!(failure instanceof ValueInstantiationException)) {
      return "it is not a valid value of its type";
    }
    Throwable cause = failure.getCause();
    if (cause instanceof Refusal || cause instanceof IllegalArgumentException) {
      return cause.getMessage() == null ? "it is not valid" : cause.getMessage();
    }
    throw failure;
  }

  /** Java allows null everywhere, but the schema has promised clients where it occurs. */
  private void requireValues(JsonNode value, JsonNode schema, String path) {
    if (value.isNull() || value.isMissingNode()) {
      if (!Schemas.allowsNull(schema)) {
        throw new IllegalStateException(
            "`" + path + "` is null; give it a value, or declare it Optional or @Nullable");
      }
      return;
    }
    JsonNode shape = schemas.resolved(schema);
    for (int index = 0; value.isArray() && index < value.size(); index++) {
      requireValues(value.get(index), shape.path("items"), path + "[" + index + "]");
    }
    boolean isRecord = shape.has("properties");
    for (String name : (isRecord ? shape.get("properties") : value).propertyNames()) {
      JsonNode inner =
          isRecord ? shape.get("properties").get(name) : shape.path("additionalProperties");
      requireValues(value.path(name), inner, path + "." + name);
    }
  }
}
