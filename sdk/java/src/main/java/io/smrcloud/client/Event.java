package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.internal.Json;
import java.time.Instant;
import tools.jackson.core.JsonParser;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.JsonNode;

/**
 * A value that a command has appended to a stream.
 *
 * @param number counts from 1
 * @param cursor the position after the event, from which a subscription can continue
 * @param key the same at each delivery; use it as the idempotency key of the event's effect
 * @param time the agreed time of the command
 * @param json the value as the service has stored it, or null in a gap
 */
public record Event(long number, String cursor, String key, Instant time, String json) {
  /** Whether the event has no value, because the command gave the replicas different ones. */
  public boolean isGap() {
    return json == null;
  }

  /**
   * The value, read as {@link Reply#as} reads a result.
   *
   * @throws IllegalStateException if the event is a gap
   */
  public <V> V as(Class<V> type) {
    return value().as(type);
  }

  /** The value as a generic type. */
  public <V> V as(TypeReference<V> type) {
    return value().as(type);
  }

  static Event parse(String data) {
    JsonNode fields = Json.MAPPER.readTree(data);
    return new Event(
        fields.required("number").asLong(),
        fields.required("cursor").asString(),
        fields.required("key").asString(),
        Instant.ofEpochMilli(fields.required("time_ms").asLong()),
        valueIn(data));
  }

  private Reply value() {
    if (isGap()) {
      throw new IllegalStateException("event " + number + " is a gap, and has no value");
    }
    return new Reply(json.getBytes(UTF_8));
  }

  /** Cuts the value out of the text, since a tree would round its numbers. */
  private static String valueIn(String data) {
    try (JsonParser parser = Json.MAPPER.createParser(data.toCharArray())) {
      parser.nextToken();
      for (String name = parser.nextName(); name != null; name = parser.nextName()) {
        parser.nextToken();
        int start = (int) parser.currentTokenLocation().getCharOffset();
        parser.skipChildren().finishToken();
        if (name.equals("value")) {
          return data.substring(start, (int) parser.currentLocation().getCharOffset());
        }
      }
      return null;
    }
  }
}
