package io.smrcloud.conformance;

import com.fasterxml.jackson.annotation.JsonFormat;
import io.smrcloud.Application;
import io.smrcloud.Context;
import io.smrcloud.Table;
import java.math.BigDecimal;
import java.util.List;
import tools.jackson.databind.json.JsonMapper;

/** The stub of sdk/conformance/README.md, with the argument {@code numbers}. */
final class NumbersStub {
  private record Amount(@JsonFormat(shape = JsonFormat.Shape.NUMBER) List<BigDecimal> amount) {}

  private final Application app = Application.nonAtomic("stub");
  private final Table<double[]> floats = app.table("floats", double[].class);
  private final Table<Amount> amounts = app.table("amounts", Amount.class);

  void run() {
    app.command("store KEY JSON", this::store);
    app.command("rewrite KEY", this::rewrite);
    app.command("keep KEY NUMBER", this::keep);
    app.command("amount KEY", this::amount);
    app.run();
  }

  private String store(Context ctx, String key, String json) {
    floats.put(ctx, key, JsonMapper.shared().readValue(json, double[].class));
    return null;
  }

  private String rewrite(Context ctx, String key) {
    floats.put(ctx, key, floats.get(ctx, key).orElseThrow());
    return null;
  }

  private String keep(Context ctx, String key, String number) {
    amounts.put(ctx, key, new Amount(List.of(new BigDecimal(number))));
    return null;
  }

  private String amount(Context ctx, String key) {
    return amounts
        .get(ctx, key)
        .map(found -> found.amount().get(0).toPlainString())
        .orElse("(none)");
  }
}
