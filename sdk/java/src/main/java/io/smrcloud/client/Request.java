package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Base64;
import java.util.Objects;
import java.util.Optional;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** A command and the options of its call. Immutable. */
public final class Request {
  private static final Duration DEFAULT_DEADLINE = Duration.ofSeconds(30);
  private static final long MAX_GATEWAY_DEADLINE_MS = 3_600_000;

  private final ObjectNode fields;
  private final Duration deadline;
  private final String key;

  private Request(ObjectNode fields, Duration deadline, String key) {
    this.fields = fields;
    this.deadline = deadline;
    this.key = key;
  }

  /** A verb and its arguments. The gateway quotes them. */
  public static Request of(String... words) {
    ObjectNode fields = JsonMapper.shared().createObjectNode();
    var array = fields.putArray("words");
    for (String word : words) {
      if (!UTF_8.newEncoder().canEncode(word)) {
        throw new IllegalArgumentException("word " + array.size() + " has a lone surrogate");
      }
      array.add(word);
    }
    return new Request(fields, DEFAULT_DEADLINE, null);
  }

  /** A command that reaches the service unchanged. */
  public static Request ofBytes(byte[] command) {
    ObjectNode fields = JsonMapper.shared().createObjectNode();
    fields.put("command_base64", Base64.getEncoder().encodeToString(command));
    return new Request(fields, DEFAULT_DEADLINE, null);
  }

  /** Limits the time of all attempts together. The default is 30 s. */
  public Request withDeadline(Duration limit) {
    if (limit.toMillis() < 1) {
      throw new IllegalArgumentException("the deadline " + limit + " is less than 1 ms");
    }
    return new Request(fields, limit, key);
  }

  /** Replaces the random key that each call otherwise gets. */
  public Request withIdempotencyKey(String idempotencyKey) {
    return new Request(fields, deadline, Objects.requireNonNull(idempotencyKey));
  }

  /** Asks for the {@link Proof} of the reply. */
  public Request withProof() {
    return new Request(fields.deepCopy().put("proof", true), deadline, key);
  }

  Duration deadline() {
    return deadline;
  }

  Optional<String> idempotencyKey() {
    return Optional.ofNullable(key);
  }

  byte[] body(Duration left) {
    long deadlineMs = Math.min(left.toMillis(), MAX_GATEWAY_DEADLINE_MS);
    return JsonMapper.shared().writeValueAsBytes(fields.deepCopy().put("deadline_ms", deadlineMs));
  }
}
