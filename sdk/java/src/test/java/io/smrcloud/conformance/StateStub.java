package io.smrcloud.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.Application;
import io.smrcloud.Cell;
import io.smrcloud.Context;
import io.smrcloud.Counter;
import io.smrcloud.Entry;
import io.smrcloud.Locked;
import io.smrcloud.Range;
import io.smrcloud.Refusal;
import io.smrcloud.Table;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.stream.Collectors;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** The stub of sdk/conformance/README.md, without an argument. */
@SuppressWarnings("try") // Some commands take a lock only to hold it.
final class StateStub {
  private static final String OK = "ok";
  private static final String NONE = "(none)";

  private final Application app = Application.nonAtomic("stub");
  private final Table<byte[]> items = app.bytesTable("items");
  private final Table<byte[]> others = app.bytesTable("others");
  private final Table<JsonNode> documents = app.table("documents", JsonNode.class);
  private final Cell<String> note = app.cell("note", String.class, "empty");
  private final Counter visits = app.counter("visits");

  void run() {
    app.listCommand("echo [WORD...]", (ctx, words) -> String.join(",", words)).readsOnly();
    app.command("get KEY", (ctx, key) -> shown(items.get(ctx, key))).readsOnly();
    app.command("put KEY VALUE", this::put);
    app.command("delete KEY", this::delete).freesSpace();
    app.command("fill KEY BYTES", (ctx, key, n) -> put(ctx, key, "x".repeat(Integer.parseInt(n))));
    app.command("size KEY", this::size);
    app.command("append KEY TEXT", this::append);
    app.command("pause KEY MS", this::pause);
    app.command("swap KEY OTHER", this::swap);
    app.listCommand("through [KEY...]", this::through);
    app.listCommand("many LOCK [KEY...]", this::many);
    app.command("copy KEY", this::copy);
    app.command("relock KEY", this::relock);
    app.command("spinlock KEY TIMES", this::spinlock);
    app.command("scan START [END] [LIMIT]", this::scan);
    app.command("clear", this::clear);
    app.command("give KEY VALUE", this::give);
    app.command("take KEY [MS]", this::take);
    app.command("store KEY JSON", this::store);
    app.command("field KEY NAME", this::field);
    app.command("note TEXT", this::note);
    app.command("reset", this::reset);
    app.command("count NUMBER", this::count);
    app.listCommand("after MS WORD...", StateStub::after);
    app.listCommand("spawn WORD...", StateStub::spawn);
    app.command("context", ContextCommands::context);
    app.command("random", ContextCommands::random);
    app.command("below BOUND TIMES", ContextCommands::below);
    app.command("refuse TEXT [CODE]", StateStub::refuse);
    app.command("fail KEY", this::fail);
    app.command("cheat KEY", (ctx, key) -> put(ctx, key, "x")).readsOnly();
    app.command("pid", ctx -> Long.toString(ProcessHandle.current().pid()));
    app.command("exit", StateStub::exit);
    app.command("spin", StateStub::spin);
    app.fallback(StateStub::reverse);
    app.run();
  }

  private String put(Context ctx, String key, String value) {
    items.put(ctx, key, value.getBytes(UTF_8));
    return OK;
  }

  private String delete(Context ctx, String key) {
    items.delete(ctx, key);
    return OK;
  }

  private String size(Context ctx, String key) {
    return items.get(ctx, key).map(value -> Integer.toString(value.length)).orElse(NONE);
  }

  private String append(Context ctx, String key, String text) {
    try (var entry = items.lock(ctx, key)) {
      entry.set((entry.get().map(StateStub::text).orElse("") + text).getBytes(UTF_8));
      return shown(entry.get());
    }
  }

  private String pause(Context ctx, String key, String ms) throws InterruptedException {
    append(ctx, key, "<");
    Thread.sleep(Long.parseLong(ms));
    append(ctx, key, ">");
    return OK;
  }

  private String swap(Context ctx, String key, String other) {
    try (var both = items.lockEach(ctx, List.of(key, other))) {
      Entry<byte[]> first = both.entry(key);
      Entry<byte[]> second = both.entry(other);
      Optional<byte[]> earlier = first.get();
      second.get().ifPresentOrElse(first::set, first::delete);
      earlier.ifPresentOrElse(second::set, second::delete);
      return OK;
    }
  }

  private String through(Context ctx, List<String> keys) {
    try (var locked = items.lockEach(ctx, keys)) {
      List<String> seen = new ArrayList<>();
      for (String key : keys) {
        items.put(ctx, key, key.getBytes(UTF_8));
        seen.add(shown(locked.entry(key).get()));
        items.delete(ctx, key);
        seen.add(shown(locked.entry(key).get()));
      }
      return String.join(",", seen);
    }
  }

  private String many(Context ctx, List<String> words) {
    Optional<Locked> lock =
        switch (words.get(0)) {
          case "key" -> Optional.of(items.lock(ctx, words.get(1)));
          case "all" -> Optional.of(items.lockAll(ctx));
          default -> Optional.empty();
        };
    var values = items.getMany(ctx, words.subList(1, words.size()));
    lock.orElseGet(() -> items.lockAll(ctx)).close();
    return values.stream().map(StateStub::shown).collect(Collectors.joining(","));
  }

  private String copy(Context ctx, String key) {
    try (var source = items.lock(ctx, key);
        var target = others.lock(ctx, key)) {
      String earlier = shown(target.get());
      source.get().ifPresent(target::set);
      return earlier;
    }
  }

  private String relock(Context ctx, String key) {
    try (var first = items.lock(ctx, key);
        var second = items.lock(ctx, key)) {
      return OK;
    }
  }

  private String spinlock(Context ctx, String key, String times) {
    for (long left = Long.parseLong(times); left > 0; left--) {
      items.lock(ctx, key).close();
    }
    return OK;
  }

  private String scan(Context ctx, String start, String end, String limit) {
    Range keys = end == null ? Range.from(start) : Range.from(start).to(end);
    Range range = limit == null ? keys : keys.limit(Integer.parseInt(limit));
    return items.scan(ctx, range).entrySet().stream()
        .map(row -> row.getKey() + "=" + text(row.getValue()))
        .collect(Collectors.joining(","));
  }

  private String clear(Context ctx) {
    try (var all = items.lockAll(ctx)) {
      Set<String> keys = items.scan(ctx).keySet();
      keys.forEach(key -> items.delete(ctx, key));
      return Integer.toString(keys.size());
    }
  }

  private String give(Context ctx, String key, String value) {
    try (var entry = items.lock(ctx, key)) {
      entry.set(value.getBytes(UTF_8));
      entry.signalAll();
      return OK;
    }
  }

  private String take(Context ctx, String key, String ms) {
    try (var entry = items.lock(ctx, key)) {
      if (ms == null) {
        entry.waitWhile(Optional::isEmpty);
      } else if (!entry.waitWhile(Optional::isEmpty, millis(ms))) {
        return "late";
      }
      String value = shown(entry.get());
      entry.delete();
      return value;
    }
  }

  private String store(Context ctx, String key, String json) {
    documents.put(ctx, key, JsonMapper.shared().readValue(json, JsonNode.class));
    return OK;
  }

  private String field(Context ctx, String key, String name) {
    return documents
        .get(ctx, key)
        .map(found -> found.get(name))
        .map(JsonNode::asString)
        .orElse(NONE);
  }

  private String note(Context ctx, String text) {
    try (var value = note.lock(ctx)) {
      String earlier = value.get();
      value.set(text);
      return earlier;
    }
  }

  private String reset(Context ctx) {
    try (var value = note.lock(ctx)) {
      note.set(ctx, null);
      var seen = JsonMapper.shared().createArrayNode().add(value.get()).add(note.get(ctx));
      value.delete();
      return seen.add(value.get()).add(note.get(ctx)).toString();
    }
  }

  private String count(Context ctx, String number) {
    OptionalLong sum = visits.add(ctx, Long.parseLong(number));
    return sum.isPresent() ? Long.toString(sum.getAsLong()) : "out of range";
  }

  private String fail(Context ctx, String key) {
    try (var entry = items.lock(ctx, key)) {
      entry.set("before".getBytes(UTF_8));
      throw new IllegalStateException("the stub fails on purpose");
    }
  }

  private static String after(Context ctx, List<String> words) {
    var delay = millis(words.get(0));
    ctx.after(delay, words.subList(1, words.size()).toArray(String[]::new));
    return OK;
  }

  private static String spawn(Context ctx, List<String> words) {
    ctx.spawn(words.toArray(String[]::new));
    return OK;
  }

  private static String refuse(Context ctx, String text, String code) {
    throw new Refusal(text, code);
  }

  private static String exit(Context ctx) {
    Runtime.getRuntime().halt(3);
    throw new AssertionError("halt does not return");
  }

  private static String spin(Context ctx) {
    while (true) {
      Thread.onSpinWait();
    }
  }

  private static byte[] reverse(Context ctx, byte[] command) {
    byte[] reversed = new byte[command.length];
    for (int i = 0; i < command.length; i++) {
      reversed[i] = command[command.length - 1 - i];
    }
    return reversed;
  }

  private static Duration millis(String word) {
    return Duration.ofNanos(Math.round(Double.parseDouble(word) * 1e6));
  }

  private static String shown(Optional<byte[]> value) {
    return value.map(StateStub::text).orElse(NONE);
  }

  private static String text(byte[] value) {
    return new String(value, UTF_8);
  }
}
