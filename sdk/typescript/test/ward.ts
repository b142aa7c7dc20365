// An index over a nested field and a date of a recursive type, and a command that returns a page.

import { Application, pageOf } from "smrcloud";
import { z } from "zod";

export const Stay = z.object({
  place: z.object({ ward: z.enum(["east", "west"]) }).nullable(),
  admitted: z.date(),
  get previous() {
    return Stay.optional();
  },
});

const app = new Application("ward", { atomic: true });
const stays = app.table("stays", { schema: Stay });
const byWard = stays.index("by_ward", ["place.ward", "admitted"]);

app.command("admit", { input: z.object({ key: z.string(), stay: Stay }) }, (ctx, { key, stay }) =>
  stays.put(ctx, key, stay),
);
app.command(
  "since",
  { input: z.object({ start: z.date(), cursor: z.string().nullish() }), output: pageOf(Stay) },
  async (ctx, input) => {
    const [page] = await Promise.all([byWard.range(ctx, ["east"], { ...input, limit: 1 }), stays.page(ctx)]);
    return page;
  },
);
if (process.argv[1] === import.meta.filename) await app.run();
