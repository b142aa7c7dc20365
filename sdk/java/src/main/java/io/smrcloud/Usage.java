package io.smrcloud;

import io.smrcloud.internal.Field;
import io.smrcloud.proto.Command;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;

/** Matches the words of a usage with the arguments of a handler. */
final class Usage {
  private Usage() {}

  /** Sets usage and parameters. A usage that is only a verb gets a word for each field. */
  static void declare(Command.Builder command, String usage, List<Field> fields, Schemas schemas) {
    List<String> given = List.of(usage.strip().split("\\s+"));
    List<Field> ordered =
        given.size() == 1
            ? fields.stream().sorted(Comparator.comparing(Field::isOptional)).toList()
            : fields;
    List<String> derived = ordered.stream().map(Usage::word).toList();
    List<String> words = given.size() == 1 ? derived : given.subList(1, given.size());
    if (words.size() != ordered.size()) {
      throw new IllegalArgumentException(
          "the arguments of its handler are `" + String.join(" ", derived) + "`");
    }
    command.setUsage((given.getFirst() + " " + String.join(" ", words)).strip());
    for (int index = 0; index < words.size(); index++) {
      Field field = parameter(words.get(index), ordered.get(index));
      command
          .addParametersBuilder()
          .setName(field.name())
          .setSchema(schemas.ofParameter(field).toString());
    }
  }

  /** Checks the usage of a handler that takes each word as a parameter of its own. */
  static void requireArity(String usage, int arity) {
    if (usage.contains("...")) {
      throw new IllegalArgumentException("`" + usage + "` repeats an argument: use listCommand");
    }
    int declared = usage.strip().split(" +").length - 1;
    if (declared != arity) {
      throw new IllegalArgumentException(
          "`%s` has %d arguments, but its handler takes %d".formatted(usage, declared, arity));
    }
  }

  private static String word(Field field) {
    String word =
        field
            .name()
            .replaceAll("[^\\p{L}\\p{N}_-]", "_")
            .replaceAll("([a-z0-9])([A-Z])", "$1_$2")
            .toUpperCase(Locale.ROOT);
    return field.isOptional() ? "[" + word + "]" : word;
  }

  /** The parameter of a word that repeats is one item of the field. */
  private static Field parameter(String word, Field field) {
    if (word.endsWith("...") || word.endsWith("...]")) {
      if (!Schemas.isList(field.type())) {
        throw new IllegalArgumentException(
            "%s repeats, but the field `%s` is not a list".formatted(word, field.name()));
      }
      return new Field(
          field.name(), field.type().getContentType(), field.description(), false, true);
    }
    if (word.startsWith("[") != field.isOptional()) {
      throw new IllegalArgumentException(
          "%s needs brackets if and only if the field `%s` is optional"
              .formatted(word, field.name()));
    }
    return field;
  }
}
