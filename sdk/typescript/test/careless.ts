// An application that makes the mistakes which JavaScript invites.

import { Application, type Context, Refusal } from "smrcloud";

const app = new Application("careless", { atomic: false });
const items = app.table<unknown>("items");
const list = app.cell<string[]>("list", []);
const visits = app.counter("visits");
let kept: Context | undefined;

app.command("get", async (ctx) => JSON.stringify((await items.get(ctx, "a")) ?? null));
app.command("all", async (ctx) => {
  await Promise.all([items.get(ctx, "a"), items.get(ctx, "b")]);
});
app.command("forget-lock", (ctx) => {
  void items.lock(ctx, "a").then((entry) => entry.set("late"));
});
app.command("forget-then-write", (ctx) => {
  void items.get(ctx, "a");
  items.put(ctx, "a", "late");
});
app.command("return-under-lock", async (ctx) => {
  using _all = await items.lockAll(ctx);
  // eslint-disable-next-line @typescript-eslint/return-await -- the case under test
  return items.get(ctx, "a").then(String);
});
app.command("swallow", async (ctx) => {
  using entry = await items.lock(ctx, "a");
  await entry.waitWhile(() => true).catch(() => console.log("unwound"));
  return "swallowed";
});
app.command("unlocked", async (ctx) => {
  const entry = await items.lock(ctx, "a");
  entry.unlock();
  entry.set("late");
});
app.command("put-under-lock", async (ctx) => {
  using entry = await items.lock(ctx, "a");
  items.put(ctx, "a", 1);
  const seen = entry.get();
  entry.unlock();
  return String(seen);
});
app.command("keep", (ctx) => items.delete((kept ??= ctx), "a"));
app.command("change-first", async (ctx) => String((await list.get(ctx)).push("x")));
app.command("nan", (ctx) => items.put(ctx, "a", NaN));
app.command("pid", () => process.pid);
app.command("half", async (ctx) => String(await visits.add(ctx, 0.5)));
app.command("past", (ctx) => ctx.after(-1, ["get"]));
app.command("surrogate", () => "\ud800");
app.command("refuse-surrogate", () => Promise.reject(new Refusal("\ud800")));
app.command("declare", () => app.command("late", () => "ok"));
app.command("words [FIRST] [REST...]", (_, first, rest) => `${first ?? "none"} ${rest.length}`);
app.command("interval", () => void setInterval(Date.now, 1000));
app.command("lossy", (ctx) => items.put(ctx, "a", { bill: { "due at": new Date(0) } }));

await app.run();
console.log("cleaned up");
