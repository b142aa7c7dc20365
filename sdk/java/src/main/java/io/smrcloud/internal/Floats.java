package io.smrcloud.internal;

import java.math.BigDecimal;
import java.math.MathContext;
import java.math.RoundingMode;
import java.util.function.Predicate;

/** The decimal value of a float: that with the fewest digits, as the other SDKs write it. */
final class Floats {
  private static final MathContext ONE_DIGIT = new MathContext(1, RoundingMode.HALF_EVEN);
  private static final int SURPLUS_DIGITS_MAX = 17;

  private Floats() {}

  static String shortest(double value) {
    String text = Double.toString(value);
    boolean isSubnormal = value != 0 && Math.abs(value) < Double.MIN_NORMAL;
    return isSubnormal ? orOneDigit(text, digit -> digit.doubleValue() == value) : text;
  }

  static String shortest(float value) {
    String text = Float.toString(value);
    boolean isSubnormal = value != 0 && Math.abs(value) < Float.MIN_NORMAL;
    return isSubnormal ? orOneDigit(text, digit -> digit.floatValue() == value) : text;
  }

  /** Whether the nearest double is written as this number. */
  static boolean fitsDouble(BigDecimal number) {
    double value = number.doubleValue();
    if (!Double.isFinite(value)) {
      return false;
    }
    var shortest = new BigDecimal(shortest(value));
    // A double can lie halfway between two shortest forms. A row may have the larger one.
    return number.compareTo(shortest) == 0 || number.compareTo(rounded(value, shortest)) == 0;
  }

  /** Whether some release has stored a field of the type double as this number. */
  static boolean isStoredDouble(BigDecimal number) {
    return fitsDouble(number) || hasSurplusDigits(number, number.doubleValue());
  }

  /** Whether the number is the nearest float, to as many digits as the number has. */
  static boolean fitsFloat(BigDecimal number) {
    float value = number.floatValue();
    return Float.isFinite(value)
        && (number.compareTo(new BigDecimal(shortest(value))) == 0
            || number.compareTo(rounded(value, number)) == 0
            || hasSurplusDigits(number, value));
  }

  /**
   * A stored row may have {@link Double#toString}. Java 17 gives these kinds of values more digits
   * than they need, and does not always round the last one correctly.
   */
  private static boolean hasSurplusDigits(BigDecimal number, double value) {
    double size = Math.abs(value);
    if (size >= 0x1p53 && size < 0x1p63) {
      // It prints these as a long, with zeros for the digits below a quarter of their distance.
      int zeros = Long.toString((long) (Math.ulp(size) / 4)).length() - 1;
      return number.compareTo(new BigDecimal(value).setScale(-zeros, RoundingMode.HALF_UP)) == 0;
    }
    boolean isPowerOfTwo = size == Math.scalb(1.0, Math.getExponent(size));
    boolean isSubnormal = size != 0 && size < Double.MIN_NORMAL;
    if (!Double.isFinite(size) || !(size >= 0x1p63 || isPowerOfTwo || isSubnormal)) {
      return false;
    }
    BigDecimal digits = number.stripTrailingZeros();
    return digits.precision() <= SURPLUS_DIGITS_MAX
        && digits.subtract(new BigDecimal(value)).abs().compareTo(digits.ulp()) < 0;
  }

  private static BigDecimal rounded(double value, BigDecimal like) {
    int digits = like.stripTrailingZeros().precision();
    return new BigDecimal(value, new MathContext(digits, RoundingMode.HALF_UP));
  }

  /** Java writes at least two digits, such as 4.9E-324 for 5E-324. */
  private static String orOneDigit(String text, Predicate<BigDecimal> isSame) {
    BigDecimal digit = new BigDecimal(text).round(ONE_DIGIT);
    return isSame.test(digit) ? digit.toString() : text;
  }
}
