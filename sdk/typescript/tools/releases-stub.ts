// The application of the conformance kit with the argument `releases`: ../../conformance/README.md.

import { Application } from "smrcloud";
import { z } from "zod";

const Offer = z.object({ cents: z.int() });
const Mottos = z.array(z.string());

export function version(name: string): Application {
  const app = new Application("stub", { atomic: true });
  const isMigrated = name === "2" || name === "3";
  const isFirst = name === "1" || name === "strict";
  const table = isMigrated ? "offers" : "prices";
  const prices = app.table<unknown>(table, { schema: isFirst ? z.int() : Offer });
  const motto = app.cell<unknown>("motto", isMigrated ? [] : "none", {
    schema: isMigrated ? Mottos : z.string(),
  });
  const drafts = name === "3" ? undefined : app.bytesTable("drafts");

  app.command("show", { output: z.unknown(), readsOnly: true }, async (ctx) => {
    const shown = { [table]: Object.fromEntries(await prices.scan(ctx)), motto: await motto.get(ctx) };
    const texts = (await drafts?.scan(ctx))?.map(
      ([key, bytes]) => [key, Buffer.from(bytes).toString()] as const,
    );
    return { ...shown, drafts: texts && Object.fromEntries(texts) };
  });

  if (isFirst) {
    declareReminder(app, name === "strict" ? z.uuid() : z.string());
    app.command("set", { input: z.object({ key: z.string(), euros: z.int() }) }, (ctx, { key, euros }) => {
      prices.put(ctx, key, euros);
      motto.set(ctx, key);
      drafts?.put(ctx, key, Buffer.from("draft-"));
    });
  }
  if (isMigrated) declareMigrations(app);
  if (name === "3") app.drop("no-drafts", "drafts");
  return app;
}

function declareReminder(app: Application, id: z.ZodType<string>): void {
  app.command("remind ID", (ctx, text) => ctx.setTimer("reminder", 86_400_000, ["expire", text]));
  app.command("forget", async (ctx) => {
    await ctx.cancelTimer("reminder");
  });
  app.command("expire", { input: z.object({ id }) }, () => {
    throw new RangeError("the stub fails on purpose");
  });
}

function declareMigrations(app: Application): void {
  app.rename("offers", "prices", "offers");
  app.convert("cents", "offers", {
    from: z.int(),
    to: Offer,
    forward(_, _key, euros) {
      if (euros < 0) throw new RangeError("the stub fails on purpose");
      return euros === 0 ? null : { cents: 100 * euros };
    },
    reverse: (_, _key, { cents }) => cents / 100,
  });
  app.convert<string, [string]>("mottos", "motto", {
    forward: (_, _key, text) => [text],
    reverse: (_, _key, [text]) => text,
  });
  app.convertBytes("signed", "drafts", {
    forward: (_, key, draft) => Buffer.concat([draft, Buffer.from(key)]),
    reverse: (_, key, draft) => draft.subarray(0, draft.length - Buffer.byteLength(key)),
  });
}
