package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.internal.Json;
import java.util.Base64;
import java.util.Optional;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.JsonNode;

/** The application's answer to a command, as the gateway reports it. */
public final class Reply {
  private final byte[] bytes;
  private final Proof proof;

  Reply(JsonNode body) {
    bytes = Base64.getDecoder().decode(body.required("reply_base64").asString());
    proof = body.hasNonNull("proof") ? new Proof(body.get("proof").toString()) : null;
  }

  Reply(byte[] bytes) {
    this.bytes = bytes;
    proof = null;
  }

  /**
   * The answer as JSON of a type, or null for {@code Void.class}. Exact numbers stay exact.
   *
   * @throws tools.jackson.core.JacksonException if it does not fit the type
   */
  public <R> R as(Class<R> type) {
    return type == Void.class ? null : Json.read(Json.MAPPER.readerFor(type), bytes);
  }

  /** The answer as JSON of a generic type. */
  public <R> R as(TypeReference<R> type) {
    return Json.read(Json.MAPPER.readerFor(type), bytes);
  }

  /** The answer, unchanged. */
  public byte[] bytes() {
    return bytes.clone();
  }

  /** The answer as UTF-8, with U+FFFD for malformed bytes. */
  public String text() {
    return new String(bytes, UTF_8);
  }

  /** Present after {@link Request#withProof}. This process has not verified it yet. */
  public Optional<Proof> proof() {
    return Optional.ofNullable(proof);
  }
}
