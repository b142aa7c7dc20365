package io.smrcloud;

import com.google.protobuf.ByteString;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.UUID;

/** The random values of a run, as {@code Start.seed} in application.proto defines them. */
final class Chance {
  private final ByteString seed;
  private byte[] block = {};
  private int used;
  private long blocks;

  Chance(ByteString seed) {
    this.seed = seed;
  }

  /** The values of one row of a migration, as {@code Batch.row_seed} defines them. */
  static Chance ofRow(ByteString rowSeed, ByteString key) {
    return new Chance(ByteString.copyFrom(sha256(rowSeed.concat(key).toByteArray())));
  }

  byte[] bytes(int count) {
    byte[] bytes = new byte[count];
    for (int i = 0; i < count; i++) {
      if (used == block.length) {
        block = nextBlock();
        used = 0;
      }
      bytes[i] = block[used++];
    }
    return bytes;
  }

  long below(long bound) {
    if (bound <= 0) {
      throw new IllegalArgumentException("the bound " + bound + " is not positive");
    }
    long max = 0xffff_ffff_ffff_ffffL;
    long limit = max - Long.remainderUnsigned(max, bound);
    long drawn = nextLong();
    while (Long.compareUnsigned(drawn, limit) >= 0) {
      drawn = nextLong();
    }
    return Long.remainderUnsigned(drawn, bound);
  }

  double fraction() {
    return (nextLong() >>> 11) * 0x1p-53;
  }

  UUID id() {
    byte[] bytes = bytes(16);
    bytes[6] = (byte) ((bytes[6] & 0x0f) | 0x40);
    bytes[8] = (byte) ((bytes[8] & 0x3f) | 0x80);
    var halves = ByteBuffer.wrap(bytes);
    return new UUID(halves.getLong(), halves.getLong());
  }

  private long nextLong() {
    return ByteBuffer.wrap(bytes(Long.BYTES)).order(ByteOrder.LITTLE_ENDIAN).getLong();
  }

  private byte[] nextBlock() {
    var input = ByteBuffer.allocate(seed.size() + Long.BYTES).order(ByteOrder.LITTLE_ENDIAN);
    seed.copyTo(input);
    return sha256(input.putLong(blocks++).array());
  }

  private static byte[] sha256(byte[] input) {
    try {
      return MessageDigest.getInstance("SHA-256").digest(input);
    } catch (NoSuchAlgorithmException cause) {
      throw new AssertionError("every Java platform has SHA-256", cause);
    }
  }
}
