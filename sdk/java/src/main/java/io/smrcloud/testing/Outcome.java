package io.smrcloud.testing;

/**
 * The result of a command under test.
 *
 * @param reply the reply, or null if the command failed or waits
 * @param fault why the command failed, or null
 * @param refused whether the reply is a refusal; a result may begin with {@code error: } too
 * @param refusalCode the program's own code of the refusal, or null
 */
public record Outcome(String reply, String fault, boolean refused, String refusalCode) {
  /** An outcome that is no refusal. */
  public Outcome(String reply, String fault) {
    this(reply, fault, false, null);
  }

  /** Whether the command waits on a condition. {@link Service#woken} has its end later. */
  public boolean waits() {
    return reply == null && fault == null;
  }
}
