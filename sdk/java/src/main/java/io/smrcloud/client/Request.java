package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.internal.Json;
import java.time.Duration;
import java.util.Base64;
import java.util.Objects;
import java.util.Optional;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** A command and the options of its call. Immutable. */
public final class Request {
  static final Duration DEFAULT_DEADLINE = Duration.ofSeconds(30);
  private static final long MAX_GATEWAY_DEADLINE_MS = 3_600_000;

  // Exactly one of these is null.
  private final ObjectNode fields;
  private final Named named;
  private final Duration deadline;
  private final String key;

  private record Named(String verb, String arguments) {}

  private Request(ObjectNode fields, Named named, Duration deadline, String key) {
    this.fields = fields;
    this.named = named;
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
    return new Request(fields, null, DEFAULT_DEADLINE, null);
  }

  /**
   * A verb with a record or map of named arguments, or null. Its reply is JSON: see {@link
   * Reply#as}.
   */
  public static Request named(String verb, Object arguments) {
    return new Request(null, new Named(verb, Json.arguments(arguments)), DEFAULT_DEADLINE, null);
  }

  /** A command that reaches the service unchanged. */
  public static Request ofBytes(byte[] command) {
    ObjectNode fields = JsonMapper.shared().createObjectNode();
    fields.put("command_base64", Base64.getEncoder().encodeToString(command));
    return new Request(fields, null, DEFAULT_DEADLINE, null);
  }

  /** Limits the time of all attempts together. The default is 30 s. */
  public Request withDeadline(Duration limit) {
    if (limit.toMillis() < 1) {
      throw new IllegalArgumentException("the deadline " + limit + " is less than 1 ms");
    }
    return new Request(fields, named, limit, key);
  }

  /** Replaces the random key that each call otherwise gets. */
  public Request withIdempotencyKey(String idempotencyKey) {
    return new Request(fields, named, deadline, Objects.requireNonNull(idempotencyKey));
  }

  /** Asks for the {@link Proof} of the reply. A {@link #named} request cannot have one. */
  public Request withProof() {
    if (named != null) {
      throw new IllegalStateException("a named request has no proof: use Request.of");
    }
    return new Request(fields.deepCopy().put("proof", true), null, deadline, key);
  }

  Duration deadline() {
    return deadline;
  }

  Optional<String> idempotencyKey() {
    return Optional.ofNullable(key);
  }

  boolean isNamed() {
    return named != null;
  }

  /** The part of the URL behind the gateway's. */
  String path(Duration left) {
    if (named == null) {
      return "/v1/call";
    }
    return "/v1/commands/" + Client.escape(named.verb()) + "?deadline_ms=" + deadlineMs(left);
  }

  byte[] body(Duration left) {
    if (named != null) {
      return named.arguments().getBytes(UTF_8);
    }
    ObjectNode body = fields.deepCopy().put("deadline_ms", deadlineMs(left));
    return JsonMapper.shared().writeValueAsBytes(body);
  }

  private static long deadlineMs(Duration left) {
    return Math.min(left.toMillis(), MAX_GATEWAY_DEADLINE_MS);
  }
}
