package samples.library;

import java.util.Random;
import java.util.stream.IntStream;

/** A library for DeterminismTest. */
public final class Tokens {
  private static final Random RANDOM = new Random();

  private Tokens() {}

  public static long next() {
    return RANDOM.nextLong();
  }

  public static int sum() {
    return IntStream.range(0, 9).parallel().sum();
  }
}
