package io.smrcloud.conformance;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.smrcloud.Application;
import io.smrcloud.Context;
import io.smrcloud.Index;
import io.smrcloud.Page;
import io.smrcloud.Table;
import java.math.BigDecimal;
import java.util.List;
import java.util.Optional;
import tools.jackson.core.type.TypeReference;

/** The table {@code parcels} of {@link IndexesStub}, and its commands. */
final class Parcels {
  record Parcel(
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) long weight,
      Optional<BigDecimal> price,
      byte[] label) {}

  record Posting(String key, long weight, byte[] label, Optional<BigDecimal> price) {}

  record Key(String key) {}

  record Weight(long weight) {}

  record Label(byte[] label) {}

  private final Application app;
  private final Table<Parcel> parcels;
  private final Index<Parcel> byWeight;
  private final Index<Parcel> byLabel;

  Parcels(Application app) {
    this.app = app;
    parcels = app.table("parcels", Parcel.class);
    byWeight = parcels.index("by_weight", "weight", "price");
    byLabel = parcels.index("by_label", "label");
  }

  void declare() {
    app.command("parcel", Posting.class, this::post);
    app.command("forward KEY OTHER", this::forward);
    app.command("label", Key.class, byte[].class, (ctx, given) -> get(ctx, given.key()).label())
        .readsOnly();
    app.command("price", Key.class, new TypeReference<>() {}, this::price).readsOnly();
    app.command("weighing", Weight.class, new TypeReference<>() {}, this::weighing).readsOnly();
    app.command("labelled", Label.class, new TypeReference<>() {}, this::labelled).readsOnly();
  }

  private void post(Context ctx, Posting given) {
    parcels.put(ctx, given.key(), new Parcel(given.weight(), given.price(), given.label()));
  }

  private String forward(Context ctx, String key, String other) {
    Parcel parcel = get(ctx, key);
    ctx.spawn("parcel", other, parcel.weight(), parcel.label(), parcel.price());
    return null;
  }

  private Optional<BigDecimal> price(Context ctx, Key given) {
    return get(ctx, given.key()).price();
  }

  private List<List<String>> weighing(Context ctx, Weight given) {
    return List.of(
        keys(byWeight.get(ctx, given.weight())),
        keys(byWeight.get(ctx, given.weight(), null)),
        keys(byWeight.where(given.weight()).from(null).page(ctx).rows()));
  }

  private List<String> labelled(Context ctx, Label given) {
    return keys(byLabel.get(ctx, given.label()));
  }

  private Parcel get(Context ctx, String key) {
    return parcels.get(ctx, key).orElseThrow();
  }

  private static List<String> keys(List<Page.Row<Parcel>> rows) {
    return rows.stream().map(Page.Row::key).toList();
  }
}
