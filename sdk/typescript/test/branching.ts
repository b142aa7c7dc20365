// An application whose handlers have several requests open at once.

import { Application, Refusal } from "smrcloud";

const app = new Application("branching", { atomic: true });
const items = app.table<number>("items");
const ids = app.sequence("ids");

app.command("add KEY...", (ctx, keys) =>
  Promise.all(
    keys.map(async (key) => {
      const count = ((await items.get(ctx, key)) ?? 0) + 1;
      if (key === "bad") throw new Refusal("bad key");
      items.put(ctx, key, count);
      return [count, await ids.next(ctx)];
    }),
  ),
);
app.command("look", { readsOnly: true }, (ctx) =>
  Promise.all([items.getMany(ctx, ["a", "b"]), items.getMany(ctx, ["b"]), items.scan(ctx, { start: "b" })]),
);
app.command("put-beside-lock", async (ctx) => {
  const locking = items.lock(ctx, "a");
  items.put(ctx, "a", 7);
  using entry = await locking;
  return entry.get();
});
app.command("forget", (ctx) => {
  void items.get(ctx, "a");
  items.put(ctx, "a", 0);
});
app.command("outrun", async (ctx) => {
  void items.get(ctx, "a").then(async () => {
    for (let hop = 0; hop < 20; hop++) await Promise.resolve();
    items.put(ctx, "b", 9);
  });
  await items.get(ctx, "b");
});
app.command("stray HOW", async (ctx, how) => {
  const failing = items.get(ctx, "a").then(() => Promise.reject(new Refusal("no")));
  await items.get(ctx, "a");
  await items.get(ctx, "b");
  if (how === "caught") await failing.catch(() => undefined);
});

await app.run();
