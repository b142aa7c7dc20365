// The application of the conformance kit with the argument `typed`: ../../conformance/README.md.

import { Application, Refusal } from "smrcloud";
import { z } from "zod";

class StubFailure extends Error {}

const [text, limit] = [z.string(), z.int().optional()];
const Seat = z.object({ row: z.int(), label: text }).meta({ id: "Seat" });
const Placed = z.object({ key: text, seat: Seat });
const Mix = z.object({ text, number: z.number(), flag: z.boolean(), limit: z.int().default(7) });
const Exact = z
  .string()
  .regex(/^-?\d+(\.\d+)?$/)
  .meta({ format: "decimal" });
const Timer = z.object({ name: text, due: z.int(), words: z.array(text) });

const app = new Application("stub", { atomic: true });
const seats = app.table("seats", { schema: Seat });
const keysOf = (entries: [string, unknown][]) => entries.map(([key]) => key);
export { app as typedApp };

app.command(
  "triple",
  {
    input: z.object({ count: z.int() }),
    output: z.int(),
    readsOnly: true,
    description: "Multiplies by three.",
  },
  (_, { count }) => 3 * count,
);
app.command("mix", { input: Mix, output: Mix }, (_, input) => input);
app.command(
  "sum [NUMBER...]",
  { input: z.object({ number: z.array(z.int()) }), output: z.int() },
  (_, { number }) => number.reduce((sum, each) => sum + each, 0),
);
app.command("rows", { input: z.object({ seats: z.array(Seat) }), output: z.array(z.int()) }, (_, input) =>
  input.seats.map(({ row }) => row),
);
app.command("exact", { input: z.object({ amount: Exact }), output: Exact }, (_, { amount }) => amount);
app.command("repeat", { input: z.object({ text, times: z.int() }) }, (_, input) =>
  input.text.repeat(input.times),
);

app.command("keep", { input: Placed }, (ctx, { key, seat }) => seats.put(ctx, key, seat));
app.command("place", { input: Placed, private: true }, (ctx, { key, seat }) => seats.put(ctx, key, seat));
app.command("soon", { input: Placed }, (ctx, { key, seat }) => ctx.spawn(["place", key, seat]));

const Label = z.object({ key: text, text: text.nullish() });
app.command("label", { input: Label, private: true }, (ctx, { key, text }) =>
  seats.put(ctx, key, { row: 0, label: text ?? "nothing" }),
);
app.command("relay", { input: Label }, (ctx, { key, text }) => {
  ctx.spawn(["label", key, text]);
  ctx.setTimer(key, 1, ["label", `${key}-timed`, text]);
});

app.command("seat KEY", { output: Seat, readsOnly: true }, async (ctx, key) => {
  const seat = await seats.get(ctx, key);
  if (!seat) throw new Refusal("no such seat");
  return seat;
});

app.command(
  "timer NAME MS KEY SEAT",
  { input: Placed.extend({ name: text, ms: z.int() }) },
  (ctx, { name, ms, key, seat }) => ctx.setTimer(name, ms, ["place", key, seat]),
);
app.command("cancel NAME", { output: z.boolean() }, (ctx, name) => ctx.cancelTimer(name));
app.command("timers", { input: z.object({ prefix: text, limit }), output: z.array(Timer) }, (ctx, range) =>
  ctx.timers(range),
);

app.command(
  "keys",
  {
    input: z.object({ prefix: text, backwards: z.boolean(), limit }),
    output: z.array(text),
    readsOnly: true,
  },
  async (ctx, range) => keysOf(await seats.scan(ctx, range)),
);
app.command("back START END", { output: z.array(text), readsOnly: true }, async (ctx, start, end) =>
  keysOf(await seats.scan(ctx, { start, end, backwards: true })),
);

app.command("fail", () => {
  throw new StubFailure("the command asked for a failure");
});
