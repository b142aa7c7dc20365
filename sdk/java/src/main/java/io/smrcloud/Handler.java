package io.smrcloud;

import java.util.List;

/**
 * The shapes of a command's code. A handler returns the reply; null stands for {@code ok}. A {@link
 * Refusal} reaches the caller. Any other exception goes to the replica's log, and the caller gets a
 * fault.
 */
public final class Handler {
  private Handler() {}

  /** Takes no argument. */
  @FunctionalInterface
  public interface Of0 {
    String handle(Context ctx) throws Exception;
  }

  /** Takes one argument. */
  @FunctionalInterface
  public interface Of1 {
    String handle(Context ctx, String argument) throws Exception;
  }

  /** Takes two arguments. */
  @FunctionalInterface
  public interface Of2 {
    String handle(Context ctx, String first, String second) throws Exception;
  }

  /** Takes three arguments. */
  @FunctionalInterface
  public interface Of3 {
    String handle(Context ctx, String first, String second, String third) throws Exception;
  }

  /** Takes all words after the verb. */
  @FunctionalInterface
  public interface OfList {
    String handle(Context ctx, List<String> arguments) throws Exception;
  }

  /** Takes all words after the verb, and replies with bytes. */
  @FunctionalInterface
  public interface Bytes {
    byte[] handle(Context ctx, List<String> arguments) throws Exception;
  }

  /** Takes a record of arguments, and returns a result. */
  @FunctionalInterface
  public interface Typed<A, R> {
    R handle(Context ctx, A arguments) throws Exception;
  }

  /** Takes a record of arguments, and has the reply {@code ok}. */
  @FunctionalInterface
  public interface Action<A> {
    void handle(Context ctx, A arguments) throws Exception;
  }

  /** Takes the whole command, unparsed. */
  @FunctionalInterface
  public interface Raw {
    byte[] handle(Context ctx, byte[] command) throws Exception;
  }
}
