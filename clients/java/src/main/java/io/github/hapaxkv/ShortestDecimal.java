package io.github.hapaxkv;

import java.math.BigDecimal;
import java.math.BigInteger;

/**
 * Finds the fewest digits that identify a double, and of those the nearest, as JavaScript does.
 * Before Java 19, Double.toString can give more. Trying each length with BigDecimal took over ten
 * times as long.
 */
final class ShortestDecimal {
  private static final int FRACTION_BITS = 52;
  private static final BigInteger FIVE = BigInteger.valueOf(5);

  private ShortestDecimal() {}

  /** The value must be finite. The result has no trailing zeros. */
  static BigDecimal of(double value) {
    if (value <= 0) {
      return value == 0 ? BigDecimal.ZERO : of(-value).negate();
    }
    // The value is significand * 2^twos. In units of 10^tens it has 18 digits, and 17 are enough.
    int twos = Math.max(Math.getExponent(value), Double.MIN_EXPONENT) - FRACTION_BITS;
    long significand = (long) Math.scalb(value, -twos);
    int tens = (int) Math.floor(Math.log10(value)) - 17;
    var unit = new Unit(FIVE.pow(Math.abs(tens)), tens > 0, twos - 2 - tens);

    // A decimal identifies the double up to halfway to each neighbor. The lower neighbor of a power
    // of two is nearer, and a tie belongs to the even significand.
    boolean isLowerNearer = significand == 1L << FRACTION_BITS && value > Double.MIN_NORMAL;
    long least = unit.halves(4 * significand - (isLowerNearer ? 1 : 2)) + significand % 2;
    long greatest = unit.halves(4 * significand + 2) - significand % 2;
    long exact = unit.halves(4 * significand);

    // Drop digits while a multiple of the next larger step lies between the two.
    long step = 2;
    long first = (least + 1) / 2;
    long last = greatest / 2;
    while ((first + 9) / 10 <= last / 10) {
      first = (first + 9) / 10;
      last /= 10;
      step *= 10;
      tens++;
    }
    long below = exact / step;
    long nearest = exact % step + below % 2 > step / 2 ? below + 1 : below; // A tie goes to even.
    return BigDecimal.valueOf(Math.max(first, Math.min(nearest, last)), -tens);
  }

  /** Converts quarters of the gap between two doubles: by a power of five, and by 2^shift. */
  private record Unit(BigInteger fives, boolean divides, int shift) {
    /** Returns twice the whole units, plus one if there is a rest. So comparisons stay exact. */
    long halves(long quarters) {
      BigInteger number = BigInteger.valueOf(quarters);
      if (divides) { // Then the value is so large that the shift is positive.
        BigInteger[] parts = number.shiftLeft(shift).divideAndRemainder(fives);
        return 2 * parts[0].longValue() + parts[1].signum();
      }
      boolean hasRest = Long.numberOfTrailingZeros(quarters) < -shift;
      return 2 * number.multiply(fives).shiftLeft(shift).longValue() + (hasRest ? 1 : 0);
    }
  }
}
