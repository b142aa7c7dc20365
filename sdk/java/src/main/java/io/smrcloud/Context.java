package io.smrcloud;

import io.smrcloud.proto.Operation;
import io.smrcloud.proto.Spawn;
import java.time.Duration;
import java.time.Instant;
import java.util.UUID;

/**
 * A command's source of time and chance, which are equal on all replicas. It is valid on the
 * handler's thread until the handler returns. Its random values are predictable: never use them as
 * secrets.
 */
public final class Context {
  private final Run run;
  private final Chance chance;

  Context(Run run) {
    this.run = run;
    chance = new Chance(run.start().getSeed());
  }

  /** The agreed time, in whole milliseconds. */
  public Instant now() {
    return Instant.ofEpochMilli(run().start().getNowMs());
  }

  /** The agreed time at which the command entered the log. A wait does not change it. */
  public Instant decided() {
    return Instant.ofEpochMilli(run().start().getDecidedMs());
  }

  /** The public key of the client, 32 bytes. */
  public byte[] caller() {
    return run().start().getCaller().toByteArray();
  }

  /** The next random bytes of the command. */
  public byte[] randomBytes(int count) {
    return chance().bytes(count);
  }

  /** A uniform number from 0 to {@code bound - 1}. */
  public long randomBelow(long bound) {
    return chance().below(bound);
  }

  /** A uniform number from 0, included, to 1, excluded. */
  public double randomFraction() {
    return chance().fraction();
  }

  /** A UUID of version 4. */
  public UUID newId() {
    return chance().id();
  }

  /** Starts a command of the same client after a delay of agreed time. Its reply is dropped. */
  public void after(Duration delay, String... words) {
    start(Spawn.newBuilder().setDelayMs(Wire.millis(delay)), words);
  }

  /** Starts a command of the same client at once. Its reply is dropped. */
  public void spawn(String... words) {
    start(Spawn.newBuilder(), words);
  }

  Run run() {
    run.requireActive();
    return run;
  }

  private Chance chance() {
    run.requireActive();
    return chance;
  }

  private void start(Spawn.Builder spawn, String... words) {
    for (String word : words) {
      spawn.addWords(Wire.wellFormed(word));
    }
    run().collect(Operation.newBuilder().setSpawn(spawn));
  }
}
