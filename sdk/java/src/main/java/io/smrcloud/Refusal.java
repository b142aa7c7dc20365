package io.smrcloud;

/**
 * Ends a command with the reply {@code error: REASON}. Earlier writes of the command stay, unless
 * the application is atomic.
 */
public class Refusal extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** A refusal is an ordinary reply, so it records no stack trace. */
  public Refusal(String reason) {
    super(reason, null, false, false);
  }
}
