package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.internal.Json;
import io.smrcloud.proto.ListTimers;
import io.smrcloud.proto.Operation;
import io.smrcloud.proto.SetTimer;
import io.smrcloud.proto.Spawn;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.UUID;

/**
 * A command's source of time and chance, which are equal on all replicas. It is valid on the
 * handler's thread until the handler returns. Its random values are predictable: never use them as
 * secrets.
 */
public final class Context {
  private final Run run;
  private Chance chance;
  private ByteString rowKey;

  Context(Run run) {
    this.run = run;
    chance = new Chance(run.start().getSeed());
  }

  /**
   * A command that {@link #setTimer} has delayed.
   *
   * @param due the agreed time at which the command starts
   * @param words its verb and arguments
   */
  public record Timer(String name, Instant due, List<String> words) {}

  /** The agreed time, in whole milliseconds. */
  public Instant now() {
    return Instant.ofEpochMilli(run().start().getNowMs());
  }

  /** A clock in UTC that stands at {@link #now}, as in {@code LocalDate.now(ctx.clock())}. */
  public Clock clock() {
    return Clock.fixed(now(), ZoneOffset.UTC);
  }

  /** The agreed time at which the command entered the log. A wait does not change it. */
  public Instant decided() {
    return Instant.ofEpochMilli(run().start().getDecidedMs());
  }

  /** The public key of the client, or the id of a visitor from the web. 32 bytes. */
  public byte[] caller() {
    return run().start().getCaller().toByteArray();
  }

  /** Empty for an anonymous visitor, a timer, and a client with a key of its own. */
  public Optional<User> user() {
    var start = run().start();
    return start.hasUser() ? Optional.of(new User(start.getUser())) : Optional.empty();
  }

  /** The user. Throws a {@link Refusal} without one. */
  public User requireUser() {
    return user().orElseThrow(() -> new Refusal(User.SIGN_IN_FIRST));
  }

  /** A {@link java.util.random.RandomGenerator} that draws from {@link #randomBytes}. */
  public Random random() {
    return new AgreedRandom(this);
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

  /** As {@link #after(Duration, String...)}, with values as in {@link #spawn(Object...)}. */
  public void after(Duration delay, Object... words) {
    start(values(words).setDelayMs(Wire.millis(delay)));
  }

  /** Starts a command of the same client at once. Its reply is dropped. */
  public void spawn(String... words) {
    start(Spawn.newBuilder(), words);
  }

  /**
   * Starts a command with values as its arguments. A value whose JSON form is a string becomes that
   * text, and any other its JSON. Nulls and empty Optionals at the end are left out.
   */
  public void spawn(Object... words) {
    start(values(words));
  }

  /**
   * As {@link #after}, under a name of 1 to 1,024 bytes that all commands share. Replaces the timer
   * with that name, if there is one.
   */
  public void setTimer(String name, Duration delay, Object... words) {
    Spawn.Builder command = values(words);
    var timer = SetTimer.newBuilder().setName(Wire.wellFormed(name)).setDelayMs(Wire.millis(delay));
    timer.addAllWords(command.getWordsList()).addAllJsonWords(command.getJsonWordsList());
    run().collect(Operation.newBuilder().setSetTimer(timer));
  }

  /** As {@link #setTimer(String, Duration, Object...)}, with an array of texts. */
  public void setTimer(String name, Duration delay, String... words) {
    setTimer(name, delay, (Object[]) words);
  }

  /** Removes a timer, and returns whether there was one. */
  public boolean cancelTimer(String name) {
    return run().ask(Operation.newBuilder().setCancelTimer(Wire.wellFormed(name))).getCount() > 0;
  }

  /** The timers whose names begin with {@code prefix}, sorted by name. */
  public List<Timer> timers(String prefix) {
    return list(ListTimers.newBuilder(), prefix);
  }

  /** At most the first {@code limit} of those timers. */
  public List<Timer> timers(String prefix, int limit) {
    return list(ListTimers.newBuilder().setLimit(Wire.limit(limit)), prefix);
  }

  Run run() {
    run.requireActive();
    return run;
  }

  /** The first draw computes the seed of the row, since most conversions draw nothing. */
  void reseedForRow(ByteString key) {
    rowKey = key;
    chance = null;
  }

  private Chance chance() {
    run.requireActive();
    if (chance == null) {
      chance = Chance.ofRow(run.start().getBatch().getRowSeed(), rowKey);
    }
    return chance;
  }

  private List<Timer> list(ListTimers.Builder list, String prefix) {
    var operation = Operation.newBuilder().setListTimers(list.setPrefix(Wire.wellFormed(prefix)));
    List<Timer> timers = new ArrayList<>();
    for (var timer : run().ask(operation).getTimersList()) {
      Instant due = Instant.ofEpochMilli(timer.getDueMs());
      timers.add(new Timer(timer.getName(), due, List.copyOf(timer.getWordsList())));
    }
    return List.copyOf(timers);
  }

  private static Spawn.Builder values(Object... values) {
    List<String> all =
        Arrays.stream(values).map(value -> Json.write(Json.MAPPER.writer(), value)).toList();
    int given = all.size();
    while (given > 0 && all.get(given - 1).equals("null")) {
      given--;
    }
    var command = Spawn.newBuilder();
    for (int index = 0; index < given; index++) {
      command.addWords(Wire.wellFormed(Json.word(Wire.wellFormed(all.get(index)))));
      if (!all.get(index).startsWith("\"")) {
        command.addJsonWords(index);
      }
    }
    return command;
  }

  private void start(Spawn.Builder spawn, String... words) {
    for (String word : words) {
      spawn.addWords(Wire.wellFormed(word));
    }
    run().collect(Operation.newBuilder().setSpawn(spawn));
  }
}
