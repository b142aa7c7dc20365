package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.internal.Json;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * A stored value with fields that its type does not know.
 *
 * @param stored the parsed value, in which each such field is a {@link Kept}
 * @param again the value as its type writes it
 */
record UnknownFields(Object stored, Object again) {
  /** Empty if the type knows all fields of the value. */
  static <V> Optional<UnknownFields> find(JsonCodec<V> type, ByteString bytes) {
    Optional<ByteString> again = encodeAgain(type, bytes);
    if (again.isEmpty()) {
      return Optional.empty();
    }
    var found = new UnknownFields(parse(bytes), parse(again.get()));
    // A member that does not come back may be known: it may be omitted, or have an alias.
    // It is unknown if its value makes no difference.
    Predicate<List<Member>> areIgnored =
        members -> {
          members.forEach(member -> member.set("smrcloud-probe"));
          ByteString probed = text(found.stored);
          members.forEach(member -> member.set(member.value));
          return encodeAgain(type, probed).equals(again);
        };
    List<Member> unknown = ignoredAmong(missing(found.stored, found.again), areIgnored);
    unknown.forEach(member -> member.set(new Kept(member.value)));
    return unknown.isEmpty() ? Optional.empty() : Optional.of(found);
  }

  /** A quick test, which spares most writes the work of {@link #find}. */
  static boolean mayBeLost(ByteString stored, ByteString written) {
    return stored.toStringUtf8().contains("{") && !missing(parse(stored), parse(written)).isEmpty();
  }

  /** The name of one unknown field in a part of {@link #stored}. */
  static Optional<String> nameIn(Object part) {
    for (var member : members(part).entrySet()) {
      var name =
          member.getValue() instanceof Kept
              ? Optional.of(member.getKey())
              : nameIn(member.getValue());
      if (name.isPresent()) {
        return name;
      }
    }
    return items(part).stream().flatMap(item -> nameIn(item).stream()).findFirst();
  }

  static Object parse(ByteString json) {
    return Json.readExactly(Json.MAPPER.readerFor(Object.class), json.toByteArray());
  }

  static ByteString text(Object tree) {
    return Wire.text(Json.writerFor(Object.class).writeValueAsString(tree));
  }

  /** None unless the tree is an object. */
  @SuppressWarnings("unchecked")
  static Map<String, Object> members(Object tree) {
    return tree instanceof Map<?, ?> ? (Map<String, Object>) tree : Map.of();
  }

  /** None unless the tree is a list. */
  static List<?> items(Object tree) {
    return tree instanceof List<?> list ? list : List.of();
  }

  /** The value of an unknown field. */
  record Kept(Object value) {}

  private record Member(Map<String, Object> owner, String name, Object value) {
    void set(Object other) {
      owner.put(name, other);
    }
  }

  /** The members of the first tree that the second lacks. */
  private static List<Member> missing(Object stored, Object again) {
    List<Member> found = new ArrayList<>();
    Map<String, Object> known = members(again);
    for (var member : members(stored).entrySet()) {
      if (known.containsKey(member.getKey())) {
        found.addAll(missing(member.getValue(), known.get(member.getKey())));
      } else {
        found.add(new Member(members(stored), member.getKey(), member.getValue()));
      }
    }
    List<?> items = items(stored);
    boolean isAligned = items(again).size() == items.size();
    for (int i = 0; i < items.size(); i++) {
      found.addAll(missing(items.get(i), isAligned ? items(again).get(i) : null));
    }
    return found;
  }

  /** Asks for all members at once, since each question decodes the whole value. */
  private static List<Member> ignoredAmong(List<Member> all, Predicate<List<Member>> areIgnored) {
    if (all.isEmpty() || areIgnored.test(all)) {
      return all;
    }
    if (all.size() == 1) {
      return ignoredAmong(missing(all.getFirst().value, null), areIgnored);
    }
    int half = all.size() / 2;
    List<Member> found = new ArrayList<>(ignoredAmong(all.subList(0, half), areIgnored));
    found.addAll(ignoredAmong(all.subList(half, all.size()), areIgnored));
    return found;
  }

  /** Empty if the type refuses the value. */
  private static <V> Optional<ByteString> encodeAgain(JsonCodec<V> type, ByteString json) {
    try {
      return Optional.of(type.encode(type.decode(json)));
    } catch (RuntimeException | AssertionError _) {
      return Optional.empty();
    }
  }
}
