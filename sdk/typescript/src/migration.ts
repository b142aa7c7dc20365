// Converts the entries that the host passes for a migration.

import { createHash } from "node:crypto";

import { agreed } from "./agreed.js";
import type { Context } from "./context.js";
import { type Codec, decodeText } from "./encoding.js";
import { Refusal } from "./errors.js";
import type * as wire from "./generated/smrcloud/v1/application.js";
import type { Job } from "./handler.js";
import type { Schema } from "./schema.js";

/** Each function gives the value that replaces the one it gets, or `null` to remove it. */
export interface Conversion<Old, New> {
  forward: (ctx: Context, key: string, value: Old) => NoInfer<New> | null | Promise<NoInfer<New> | null>;
  /** Without it, no release can go back across the migration. */
  reverse?: (ctx: Context, key: string, value: New) => NoInfer<Old> | null | Promise<NoInfer<Old> | null>;
}

export interface JsonConversion<Old, New> extends Conversion<Old, New> {
  from?: Schema<unknown, Old>;
  to?: Schema<unknown, New>;
  /** As for the container. */
  exactNumbers?: boolean;
}

export function conversionJob<Old, New>(
  convert: Conversion<Old, New>["forward"],
  { from, to }: { from: Codec<Old>; to: Codec<New> },
): Job {
  async function convertEntry(ctx: Context, { key, value = new Uint8Array() }: wire.Entry) {
    const converted: unknown = await convert(ctx, decodeText(key), from.decode(value));
    // A forgotten `return` must not empty a table.
    if (converted === undefined) throw new TypeError("a migration must return a value, or null to remove it");
    return { key: new Uint8Array(), value: converted === null ? undefined : to.encode(converted as New) };
  }

  return {
    async perform(ctx, start) {
      const entries: wire.Entry[] = [];
      const rowSeed = start.batch?.rowSeed ?? new Uint8Array();
      try {
        for (const entry of start.batch?.entries ?? []) {
          const row = new RowStart(start.nowMs, rowSeed, entry);
          ctx.reseed(row);
          const origin = { start: row, run: ctx.run, key: entry.key };
          entries.push(await agreed(origin, () => convertEntry(ctx, entry)));
        }
      } catch (cause) {
        // A migration has no caller who could get a refusal.
        throw cause instanceof Refusal ? new Error(cause.message, { cause }) : cause;
      }
      return entries;
    },
    end: (entries) => ({ converted: { entries: entries as wire.Entry[] } }),
  };
}

/** Computes the seed of a row on demand, since most conversions draw nothing. */
class RowStart {
  constructor(
    readonly nowMs: bigint,
    private readonly rowSeed: Uint8Array,
    private readonly entry: wire.Entry,
  ) {}

  get seed(): Uint8Array {
    return createHash("sha256").update(this.rowSeed).update(this.entry.key).digest();
  }
}
