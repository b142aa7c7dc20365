package io.smrcloud.client;

/** A call that did not succeed. */
public sealed class CallException extends Exception permits RefusedException {
  private static final long serialVersionUID = 1;

  private final Code code;
  private final String idempotencyKey;

  CallException(Code code, String message, String idempotencyKey, Throwable cause) {
    super(message, cause);
    this.code = code;
    this.idempotencyKey = idempotencyKey;
  }

  /** Says whether the command ran. */
  public Code code() {
    return code;
  }

  /** With this key, gateways with one client key run a repeated command at most once. */
  public String idempotencyKey() {
    return idempotencyKey;
  }
}
