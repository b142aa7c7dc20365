// For `drill/run ordinary`. Takes no time and no id from its context. Version 2 has a migration.

import { randomUUID } from "node:crypto";

import { Application } from "smrcloud";

const app = new Application("orders", { atomic: true });
const orders = app.table<object>("orders");
const placed = app.stream<object>("placed", { readable: true });

const stamp = () => ({ id: randomUUID(), seconds: Date.now() / 1000, at: new Date().toISOString() });

if (process.argv[2] === "2") {
  app.convert("stamp", "orders", { forward: (_ctx, _key, row: object) => ({ ...row, migrated: stamp() }) });
}

app.command("place", (ctx) => {
  const order = { ...stamp(), luck: Math.random(), token: crypto.randomUUID() };
  orders.put(ctx, order.id, { order });
  placed.append(ctx, order);
  ctx.after(Math.floor(Math.random() * 1000) + (Date.now() % 1000), ["ship", order.id]);
  return JSON.stringify(order);
});

app.command("ship KEY", { private: true }, async (ctx, key) => {
  orders.put(ctx, key, { ...(await orders.get(ctx, key)), shipped: stamp() });
});

app.command("page START", { readsOnly: true }, async (ctx, start) =>
  JSON.stringify(await orders.scan(ctx, { start, limit: 200 })),
);

await app.run();
