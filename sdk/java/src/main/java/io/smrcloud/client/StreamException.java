package io.smrcloud.client;

import io.smrcloud.internal.Json;
import java.util.Set;
import java.util.concurrent.CompletionException;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;

/** The end of a subscription or a worker. It is unchecked, because an iterator throws it. */
public final class StreamException extends RuntimeException {
  private static final long serialVersionUID = 1;
  private static final Set<String> LASTING =
      Set.of(
          "no_stream", "trimmed", "diverged", "unauthorized", "forbidden", "invalid", "not_found");

  private final String code;

  StreamException(String code, String message, Throwable cause) {
    super(code + ": " + message, cause);
    this.code = code;
  }

  /** The gateway's code, such as {@code trimmed}, or {@code unreachable} without a connection. */
  public String code() {
    return code;
  }

  /** Whether a repeat would fail again. */
  public boolean isLasting() {
    return LASTING.contains(code);
  }

  /** Reads the body of an error, or the data of the message {@code end}. */
  static StreamException parse(String json) {
    try {
      JsonNode body = Json.MAPPER.readTree(json);
      String code = body.required("code").asString();
      return new StreamException(code, body.required("error").asString(), null);
    } catch (JacksonException malformed) {
      return broken(malformed);
    }
  }

  static StreamException broken(Throwable failure) {
    Throwable cause = failure instanceof CompletionException ? failure.getCause() : failure;
    if (Transport.neverConnected(cause)) {
      return new StreamException(
          "unreachable", "cannot connect; " + Transport.advice(cause), cause);
    }
    return new StreamException("unknown", "no valid answer from the gateway: " + cause, cause);
  }
}
