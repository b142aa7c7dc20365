package samples.app;

import io.smrcloud.Application;
import io.smrcloud.AssumeDeterministic;
import io.smrcloud.Context;
import io.smrcloud.Table;
import java.security.SecureRandom;
import java.time.Clock;
import java.time.Instant;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.logging.Logger;
import java.util.stream.Collectors;
import samples.library.Tokens;

/** DeterminismTest expects a finding on each marked line, and on no other. */
final class Handlers {
  private static final Set<String> ROLES = Set.of("a", "b");
  private static final String BOOT = UUID.randomUUID().toString(); // want ctx.newId
  private static final Supplier<Instant> NOW = Instant::now; // want ctx.now

  private final List<Object> kept = new ArrayList<>();
  private final Clock clock;

  enum Tier {
    STALLS
  }

  interface Dice {
    double roll();
  }

  record Fair() implements Dice {
    @Override
    public double roll() {
      return Math.random(); // want ctx.random
    }
  }

  record Order(UUID id) {
    Order {
      id = id == null ? UUID.randomUUID() : id; // want ctx.newId
    }
  }

  record Row(Instant at, Tier tier, Set<String> tags) {}

  Handlers(Clock clock) {
    this.clock = clock;
  }

  public static void main(String[] args) {
    var app = new Application("samples");
    var handlers = new Handlers(Clock.systemUTC()); // want Clock.systemUTC
    var seeded = new Random(1); // want share
    app.command("draw", ctx -> "" + seeded.nextInt());
    app.command("order", Order.class, (ctx, order) -> {});
    app.memory(() -> new SecureRandom().generateSeed(1), null); // want secret
    new Thread(() -> handlers.kept.add(new Row(Instant.now(), null, null))).start();
  }

  void mistakes(Context ctx, Dice dice) {
    kept.add(List.of(BOOT, NOW.get(), clock.instant(), dice.roll()));
    kept.add(Tokens.next()); // want Tokens.next, which uses new Random
    Collections.shuffle(kept); // want ctx.random
    kept.parallelStream().forEach(kept::add); // want ctx.spawn
    var today = LocalDate.now(); // want ctx.clock
    System.err.println(today);
    if (today.isLeapYear()) {
      kept.clear();
    }
  }

  void orders(Context ctx, List<Row> rows, Table<Set<String>> table) {
    for (String role : ROLES) { // want order of Set.of
      kept.add(role);
    }
    kept.add(Map.of(1, 2, 3, 4).keySet().stream().toList()); // want order of Map.of
    kept.add(new Row(null, null, Set.of("a", "b"))); // want order
    table.put(ctx, "", ROLES); // want order
    kept.add("" + rows.stream().collect(Collectors.groupingBy(Row::tier))); // want enums
    var counts = new HashMap<Tier, Integer>();
    counts.merge(Tier.STALLS, 1, Integer::sum);
    kept.addAll(counts.values()); // want enums
  }

  void harmless(Context ctx, Row row, Table<Map<Integer, Integer>> table) {
    long start = System.nanoTime();
    kept.add(List.of(LocalDate.now(ctx.clock()), row.at(), Tokens.sum(), accepted()));
    Collections.shuffle(kept, new Random(ctx.random().nextLong()));
    kept.add(List.of(ROLES.contains("a"), new TreeSet<>(ROLES), ROLES.stream().sorted().toList()));
    var sorted = new ArrayList<>(ROLES);
    sorted.sort(null);
    kept.addAll(Set.of(sorted));
    table.put(ctx, "", Map.of(1, 2, 3, 4));
    Logger.getGlobal().info(() -> Instant.now() + " " + start);
    note(Instant.now() + " " + ROLES);
    long took = System.nanoTime() - start;
    if (took > 1000) {
      System.err.printf("%d%n", took);
    }
  }

  private static void note(String text) {
    System.err.println(text);
  }

  @AssumeDeterministic("the clock is after 1970")
  private static boolean accepted() {
    return System.currentTimeMillis() > 0;
  }
}
