// The application of the conformance kit with the argument `indexes`: ../../conformance/README.md.

import { Application, type Page, pageOf, Refusal } from "smrcloud";
import { z } from "zod";

import { parseExactly } from "#internal/number.js";

const [text, bound, backwards] = [z.string(), z.int().optional(), z.boolean()];
const Order = z.object({ customer: text, number: z.int(), code: text.nullable().default(null) });
const Walk = z.object({ backwards, limit: z.int() });
const keys = { output: z.array(text), readsOnly: true };
const pages = { output: z.array(z.array(text)), readsOnly: true };
const onePage = { output: pageOf(Order), readsOnly: true };

const app = new Application("stub", { atomic: true });
const orders = app.table("orders", { schema: Order });
const byCustomer = orders.index("by_customer", ["customer", "number"]);
const byCode = orders.index("by_code", ["code"], { unique: true });
const documents = app.table("documents", { exactNumbers: true });
const byValue = documents.index("by_value", ["in.a/b"]);
const visits = app.table("visits", { schema: z.object({ at: z.iso.datetime({ offset: true }) }) });
const byTime = visits.index("by_time", ["at"]);
const Label = z.instanceof(Uint8Array);
const Price = z.string().meta({ format: "decimal" }).nullable();
const Parcel = z.object({ weight: z.int().default(0), label: Label, price: Price.default(null) });
const parcels = app.table("parcels", { schema: Parcel });
const byWeight = parcels.index("by_weight", ["weight", "price"]);
const byLabel = parcels.index("by_label", ["label"]);
app.stream("log", { readable: true, dropsUnacknowledged: true, ageMaxMs: 86_400_000 });
export { app as indexesApp };

const keysOf = ({ rows }: Page<unknown>) => rows.map(({ key }) => key);
// The scripts also pass values that the types of an index forbid.
const parsed = (json: string) => parseExactly(json) as string;

async function walk(query: (cursor: string | null) => Promise<Page<unknown>>): Promise<string[][]> {
  const found = [];
  for (let page = await query(null); ; page = await query(page.cursor)) {
    found.push(keysOf(page));
    if (!page.cursor) return found;
  }
}

function existing<Value>(found: Value | undefined): Value {
  if (!found) throw new Refusal("no such order");
  return found;
}

app.command("order", { input: z.object({ key: text, ...Order.shape }) }, (ctx, { key, ...order }) =>
  orders.put(ctx, key, order),
);
app.command("drop KEY", (ctx, key) => orders.delete(ctx, key));
app.command("swap KEY OTHER", async (ctx, key, other) => {
  const [first, second] = await orders.getMany(ctx, [key, other]);
  orders.put(ctx, key, { ...existing(first), code: existing(second).code });
  await byCode.get(ctx, []);
  orders.put(ctx, other, { ...existing(second), code: existing(first).code });
});
app.command("move KEY CUSTOMER", { output: keys.output }, async (ctx, key, customer) => {
  using entry = await orders.lock(ctx, key);
  entry.set({ ...existing(entry.get()), customer });
  return keysOf(await byCustomer.get(ctx, [customer]));
});

app.command(
  "owner CODE",
  { readsOnly: true },
  async (ctx, code) => (await byCode.first(ctx, [code]))?.key ?? "(none)",
);
app.command("exactly", { ...keys, input: Order.omit({ code: true }) }, async (ctx, { customer, number }) =>
  keysOf(await byCustomer.get(ctx, [customer, number])),
);
app.command(
  "between",
  { ...pages, input: Walk.extend({ customer: text, start: bound, end: bound }) },
  (ctx, input) => walk((cursor) => byCustomer.range(ctx, [input.customer], { ...input, cursor })),
);
app.command("names", { ...pages, input: Walk.extend({ prefix: text }) }, (ctx, input) =>
  walk((cursor) => byCustomer.prefix(ctx, [], { ...input, startsWith: input.prefix, cursor })),
);
app.command("keys", { ...pages, input: Walk.extend({ prefix: text }) }, (ctx, input) =>
  walk((cursor) => orders.page(ctx, { ...input, cursor })),
);
app.command(
  "page",
  { ...onePage, input: z.object({ backwards, customer: text, cursor: text.nullish() }) },
  (ctx, input) => byCustomer.get(ctx, [input.customer], { ...input, limit: 1 }),
);
app.command("rows [CURSOR]", onePage, (ctx, cursor) => orders.page(ctx, { limit: 1, cursor }));

app.command("store KEY JSON", (ctx, key, json) => documents.put(ctx, key, parsed(json)));
app.command("values [START] [END]", keys, async (ctx, start, end) =>
  keysOf(await byValue.range(ctx, [], { start: start && parsed(start), end: end && parsed(end) })),
);
app.command("equal JSON", keys, async (ctx, json) => keysOf(await byValue.get(ctx, [parsed(json)])));
app.command("visit KEY AT", (ctx, key, at) => visits.put(ctx, key, { at }));
app.command("during START END", keys, async (ctx, start, end) =>
  keysOf(await byTime.range(ctx, [], { start, end })),
);

app.command(
  "parcel KEY WEIGHT LABEL [PRICE]",
  { input: Parcel.extend({ key: text }) },
  (ctx, { key, ...parcel }) => parcels.put(ctx, key, parcel),
);
app.command("forward KEY OTHER", async (ctx, key, other) => {
  const { weight, label, price } = existing(await parcels.get(ctx, key));
  ctx.spawn(["parcel", other, weight, label, price]);
});
app.command(
  "label KEY",
  { output: Label, readsOnly: true },
  async (ctx, key) => existing(await parcels.get(ctx, key)).label,
);
app.command(
  "price KEY",
  { output: Price, readsOnly: true },
  async (ctx, key) => existing(await parcels.get(ctx, key)).price,
);
app.command("weighing", { ...pages, input: z.object({ weight: z.int() }) }, async (ctx, { weight }) => [
  keysOf(await byWeight.get(ctx, [weight])),
  keysOf(await byWeight.get(ctx, [weight, null])),
  keysOf(await byWeight.range(ctx, [weight])),
]);
app.command("labelled", { ...keys, input: z.object({ label: Label }) }, async (ctx, { label }) =>
  keysOf(await byLabel.get(ctx, [label])),
);
