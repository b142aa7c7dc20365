package io.smrcloud.client;

/** The application replied {@code error: REASON}. The message is the reason. */
public final class RefusedException extends CallException {
  private static final long serialVersionUID = 1;

  private final transient Reply reply;

  RefusedException(Reply reply, String idempotencyKey) {
    super(Code.REFUSED, reply.text().replaceFirst("^error: ", ""), idempotencyKey, null);
    this.reply = reply;
  }

  /** The whole reply, with its proof if the request asked for one. */
  public Reply reply() {
    return reply;
  }
}
