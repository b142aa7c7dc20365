package io.smrcloud.client;

import java.util.Locale;

/** A call that did not succeed. */
public sealed class CallException extends Exception permits RefusedException {
  private static final long serialVersionUID = 1;

  private final Code code;
  private final String exactCode;
  private final String idempotencyKey;

  CallException(Code code, String message, String idempotencyKey, Throwable cause) {
    this(code, code.name().toLowerCase(Locale.ROOT), message, idempotencyKey, cause);
  }

  CallException(String exactCode, String message, String idempotencyKey) {
    this(Code.named(exactCode), exactCode, message, idempotencyKey, null);
  }

  private CallException(
      Code code, String exactCode, String message, String idempotencyKey, Throwable cause) {
    super(message, cause);
    this.code = code;
    this.exactCode = exactCode;
    this.idempotencyKey = idempotencyKey;
  }

  /** Says whether the command ran. */
  public Code code() {
    return code;
  }

  /**
   * The code as the gateway writes it. It distinguishes {@code unauthorized} within {@link
   * Code#FORBIDDEN}.
   */
  public String exactCode() {
    return exactCode;
  }

  /** With this key, gateways with one client key run a repeated command at most once. */
  public String idempotencyKey() {
    return idempotencyKey;
  }
}
