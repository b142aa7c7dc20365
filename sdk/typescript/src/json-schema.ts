// Asks a library for the JSON Schema of arguments or of a result.

import { isDeepStrictEqual } from "node:util";

import { agreed } from "./agreed.js";
import { fieldOf, hasFields } from "./fields.js";
import type { JsonOptions } from "./json.js";
import type { DescribedSchema, Direction, JsonSchema } from "./schema.js";

const DATE = { type: "string", format: "date-time" };
/** Two starts whose times differ in each part. */
const PROBES = ["2001-01-01T01:01:01.001Z", "2002-08-20T14:32:32.502Z"].map((time) => ({
  nowMs: BigInt(Date.parse(time)),
  seed: Buffer.from(time),
}));

export function jsonSchemaOf(
  schema: DescribedSchema,
  direction: Direction,
  options: JsonOptions,
): JsonSchema {
  const { jsonSchema, vendor } =
    (schema["~standard"] as Partial<DescribedSchema["~standard"]> | undefined) ?? {};
  if (!jsonSchema) {
    throw new TypeError(`${direction} must implement Standard JSON Schema, as Zod does from version 4.2`);
  }
  const describe = () =>
    jsonSchema[direction]({ target: "draft-2020-12", libraryOptions: optionsFor(vendor, options) });
  // A library calls the function that gives a default. The declaration must be the same at each start.
  const [one, other] = PROBES.map((start) => agreed({ start }, describe));
  return withoutChangingDefaults(one, other) as JsonSchema;
}

/** Left alone, each library refuses to describe a date. */
function optionsFor(vendor: string | undefined, { exactNumbers }: JsonOptions) {
  // Zod refuses to describe an instance of a class or a bigint, even if `meta` gives its type.
  const exact = exactNumbers && vendor === "zod" ? { unrepresentable: "any" } : undefined;
  switch (vendor) {
    case "zod":
      return {
        unrepresentable: (part: ZodPart) => (isZodDate(part) ? "any" : "throw"),
        override: (part: ZodPart) =>
          isZodDate(part) && Object.assign(part.jsonSchema, { ...DATE, ...part.jsonSchema }),
        ...exact,
      };
    case "arktype":
      return { fallback: { date: () => ({ ...DATE }) } };
    case "valibot":
      return {
        overrideSchema: (part: { valibotSchema: { type: string } }) =>
          part.valibotSchema.type === "date" ? { ...DATE } : undefined,
      };
    default:
      return undefined;
  }
}

interface ZodPart {
  zodSchema: { _zod: { def: { type: string } } };
  jsonSchema: JsonSchema;
}

function isZodDate({ zodSchema }: ZodPart): boolean {
  return zodSchema._zod.def.type === "date";
}

function withoutChangingDefaults(one: unknown, other: unknown, parentKey = ""): unknown {
  if (!hasFields(one) || isDeepStrictEqual(one, other)) return one;
  if (Array.isArray(one))
    return one.map((item, index) => withoutChangingDefaults(item, fieldOf(other, index)));
  const isChanging = parentKey !== "properties" && !isDeepStrictEqual(one.default, fieldOf(other, "default"));
  const kept = Object.entries(one).filter(([key]) => key !== "default" || !isChanging);
  return Object.fromEntries(
    kept.map(([key, part]) => [key, withoutChangingDefaults(part, fieldOf(other, key), key)]),
  );
}
