package io.smrcloud.conformance;

import io.smrcloud.Application;
import io.smrcloud.Context;
import io.smrcloud.Index;
import io.smrcloud.Page;
import io.smrcloud.Range;
import io.smrcloud.Refusal;
import io.smrcloud.Table;
import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BiFunction;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** The stub with the argument {@code indexes}. */
final class IndexesStub {
  record Order(String customer, long number, Optional<String> code) {}

  record Visit(OffsetDateTime at) {}

  record Placing(String key, String customer, long number, Optional<String> code) {}

  record Between(
      boolean backwards, int limit, String customer, Optional<Long> start, Optional<Long> end) {}

  record Prefixed(boolean backwards, int limit, String prefix) {}

  record Paged(boolean backwards, String customer, Optional<String> cursor) {}

  record Rows(Optional<String> cursor) {}

  private static final JsonMapper JSON =
      JsonMapper.builder().enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS).build();

  private final Application app = new Application("stub");
  private final Table<Order> orders = app.table("orders", Order.class);
  private final Index<Order> byCustomer = orders.index("by_customer", "customer", "number");
  private final Index<Order> byCode = orders.uniqueIndex("by_code", "code");
  private final Table<JsonNode> documents = app.table("documents", JsonNode.class);
  private final Index<JsonNode> byValue = documents.index("by_value", "in.a/b");
  private final Table<Visit> visits = app.table("visits", Visit.class);
  private final Index<Visit> byTime = visits.index("by_time", "at");

  void run() {
    app.stream("log", String.class).readable().dropsUnacknowledged().maxAge(Duration.ofDays(1));
    new Parcels(app).declare();
    app.command("order", Placing.class, this::order);
    app.command("drop KEY", this::drop);
    app.command("swap KEY OTHER", this::swap);
    app.command("move KEY CUSTOMER", this::move);
    app.command("owner CODE", this::owner).readsOnly();
    app.command("exactly CUSTOMER NUMBER", this::exactly).readsOnly();
    app.command("between", Between.class, new TypeReference<>() {}, this::between).readsOnly();
    app.command("names", Prefixed.class, new TypeReference<>() {}, this::names).readsOnly();
    app.command("keys", Prefixed.class, new TypeReference<>() {}, this::keys).readsOnly();
    app.command("page", Paged.class, new TypeReference<>() {}, this::page).readsOnly();
    app.command("rows", Rows.class, new TypeReference<>() {}, this::rows).readsOnly();
    app.command("store KEY JSON", this::store);
    app.command("values [START] [END]", this::values).readsOnly();
    app.command("equal JSON", (ctx, json) -> show(byValue.get(ctx, parse(json)))).readsOnly();
    app.command("visit KEY AT", this::visit);
    app.command("during START END", this::during).readsOnly();
    app.run();
  }

  private void order(Context ctx, Placing given) {
    orders.put(ctx, given.key(), new Order(given.customer(), given.number(), given.code()));
  }

  private String drop(Context ctx, String key) {
    orders.delete(ctx, key);
    return "ok";
  }

  private String swap(Context ctx, String key, String other) {
    var both = orders.getMany(ctx, List.of(key, other));
    Order first = existing(both.get(0));
    Order second = existing(both.get(1));
    orders.put(ctx, key, new Order(first.customer(), first.number(), second.code()));
    byCode.get(ctx);
    orders.put(ctx, other, new Order(second.customer(), second.number(), first.code()));
    return "ok";
  }

  private String move(Context ctx, String key, String customer) {
    try (var entry = orders.lock(ctx, key)) {
      Order order = existing(entry.get());
      entry.set(new Order(customer, order.number(), order.code()));
      return show(byCustomer.get(ctx, customer));
    }
  }

  private String owner(Context ctx, String code) {
    return byCode.where(code).first(ctx).map(Page.Row::key).orElse("(none)");
  }

  private String exactly(Context ctx, String customer, String number) {
    return show(byCustomer.get(ctx, customer, Long.parseLong(number)));
  }

  private List<List<String>> between(Context ctx, Between given) {
    var query = byCustomer.where(given.customer()).from(given.start()).to(given.end());
    return walk(ctx, (given.backwards() ? query.backward() : query).limit(given.limit())::page);
  }

  private List<List<String>> names(Context ctx, Prefixed given) {
    var query = byCustomer.where().prefix(given.prefix()).limit(given.limit());
    return walk(ctx, (given.backwards() ? query.backward() : query)::page);
  }

  private List<List<String>> keys(Context ctx, Prefixed given) {
    Range forward = Range.prefix(given.prefix()).limit(given.limit());
    Range range = given.backwards() ? forward.backward() : forward;
    return walk(ctx, (same, cursor) -> orders.page(same, range, cursor));
  }

  private Page<Order> page(Context ctx, Paged given) {
    var query = byCustomer.where(given.customer()).limit(1);
    return (given.backwards() ? query.backward() : query).page(ctx, given.cursor());
  }

  private Page<Order> rows(Context ctx, Rows given) {
    return orders.page(ctx, Range.from("").limit(1), given.cursor());
  }

  private String store(Context ctx, String key, String json) {
    documents.put(ctx, key, parse(json));
    return "ok";
  }

  private String values(Context ctx, String start, String end) {
    return show(byValue.where().from(parse(start)).to(parse(end)).page(ctx).rows());
  }

  private String visit(Context ctx, String key, String at) {
    visits.put(ctx, key, new Visit(OffsetDateTime.parse(at)));
    return "ok";
  }

  private String during(Context ctx, String start, String end) {
    var query = byTime.where().from(OffsetDateTime.parse(start)).to(OffsetDateTime.parse(end));
    return show(query.page(ctx).rows());
  }

  private static List<List<String>> walk(
      Context ctx, BiFunction<Context, Optional<String>, Page<Order>> query) {
    List<List<String>> pages = new ArrayList<>();
    Optional<String> cursor = Optional.empty();
    do {
      Page<Order> page = query.apply(ctx, cursor);
      pages.add(page.rows().stream().map(Page.Row::key).toList());
      cursor = page.cursor();
    } while (cursor.isPresent());
    return pages;
  }

  private static <V> String show(List<Page.Row<V>> rows) {
    return JSON.writeValueAsString(rows.stream().map(Page.Row::key).toList());
  }

  private static JsonNode parse(String json) {
    return json == null ? null : JSON.readValue(json, JsonNode.class);
  }

  private static Order existing(Optional<Order> found) {
    return found.orElseThrow(() -> new Refusal("no such order"));
  }
}
