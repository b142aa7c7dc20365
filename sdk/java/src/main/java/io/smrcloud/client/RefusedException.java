package io.smrcloud.client;

import java.util.Optional;

/** The application has refused the command. The message is the reason. */
public final class RefusedException extends CallException {
  private static final long serialVersionUID = 1;

  private final transient Reply reply;
  private final String refusalCode;

  RefusedException(Reply reply, String refusalCode, String idempotencyKey) {
    super(Code.REFUSED, reply.text().replaceFirst("^error: ", ""), idempotencyKey, null);
    this.reply = reply;
    this.refusalCode = refusalCode;
  }

  /** The application's own code of the refusal, if it gave one. */
  public Optional<String> refusalCode() {
    return Optional.ofNullable(refusalCode);
  }

  /** The whole reply, with its proof if the request asked for one. */
  public Reply reply() {
    return reply;
  }
}
