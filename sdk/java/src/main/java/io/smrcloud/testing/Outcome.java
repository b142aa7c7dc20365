package io.smrcloud.testing;

/**
 * The result of a command under test.
 *
 * @param reply the reply, or null if the command failed or waits
 * @param fault why the command failed, or null
 */
public record Outcome(String reply, String fault) {
  /** Whether the command waits on a condition. {@link Service#woken} has its end later. */
  public boolean waits() {
    return reply == null && fault == null;
  }
}
