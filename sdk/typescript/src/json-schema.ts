// Asks a library for the JSON Schema of arguments or of a result.

import { isDeepStrictEqual } from "node:util";

import { agreed } from "./agreed.js";
import { fieldOf, hasFields } from "./fields.js";
import type { JsonOptions } from "./json.js";
import type { DescribedSchema, Direction, JsonSchema } from "./schema.js";

const DATE = { type: "string", format: "date-time" };
const BYTES = {
  type: "object",
  format: "binary",
  properties: { base64: { type: "string", contentEncoding: "base64" } },
  required: ["base64"],
  additionalProperties: false,
};
/** Two starts whose times differ in each part. */
const PROBES = ["2001-01-01T01:01:01.001Z", "2002-08-20T14:32:32.502Z"].map((time) => ({
  nowMs: BigInt(Date.parse(time)),
  seed: Buffer.from(time),
}));

/** A stored row is an input, but an import writes each of its values in one form. */
export type Use = Direction | "row";

export function jsonSchemaOf(schema: DescribedSchema, use: Use, options: JsonOptions): JsonSchema {
  const [one, other] = describeTwice(schema, use, options);
  // The declaration must be the same at each start.
  return withoutChangingDefaults(one, other) as JsonSchema;
}

/** A library calls the function that gives a default. So the two differ where that uses the clock or chance. */
export function describeTwice(schema: DescribedSchema, use: Use, options: JsonOptions): JsonSchema[] {
  const direction = use === "row" ? "input" : use;
  const { jsonSchema, vendor } =
    (schema["~standard"] as Partial<DescribedSchema["~standard"]> | undefined) ?? {};
  if (!jsonSchema) {
    throw new TypeError(`${direction} must implement Standard JSON Schema, as Zod does from version 4.2`);
  }
  const describe = () =>
    jsonSchema[direction]({ target: "draft-2020-12", libraryOptions: optionsFor(vendor, use, options) });
  return PROBES.map((start) => agreed({ start }, describe));
}

/** Left alone, each library refuses to describe a date or bytes. */
function optionsFor(vendor: string | undefined, use: Use, { exactNumbers }: JsonOptions) {
  const bytes = () => structuredClone(use === "input" ? { anyOf: [BYTES, { type: "string" }] } : BYTES);
  // Zod refuses to describe an instance of a class or a bigint, even if `meta` gives its type.
  const exact = exactNumbers && vendor === "zod" ? { unrepresentable: "any" } : undefined;
  switch (vendor) {
    case "zod":
      return {
        unrepresentable: (part: ZodPart) => (isZodDate(part) || isZodBytes(part) ? "any" : "throw"),
        override(part: ZodPart) {
          const form = isZodDate(part) ? DATE : isZodBytes(part) ? bytes() : {};
          Object.assign(part.jsonSchema, { ...form, ...part.jsonSchema }, use === "row" && formatOfRow(part));
        },
        ...exact,
      };
    case "arktype":
      return {
        fallback: {
          date: () => ({ ...DATE }),
          proto: ({ proto }: { proto: unknown }) => (isBytesClass(proto) ? bytes() : refuseClass()),
        },
      };
    case "valibot":
      return {
        overrideSchema: ({ valibotSchema: part }: { valibotSchema: { type: string; class?: unknown } }) =>
          part.type === "date" ? { ...DATE } : isBytesClass(part.class) ? bytes() : undefined,
      };
    default:
      return undefined;
  }
}

interface ZodPart {
  zodSchema: {
    _zod: {
      def: {
        type: string;
        format?: string;
        local?: boolean;
        offset?: boolean;
        fn?: (value: unknown) => unknown;
      };
    };
  };
  jsonSchema: JsonSchema;
}

function isZodDate({ zodSchema }: ZodPart): boolean {
  return zodSchema._zod.def.type === "date";
}

/** For `z.instanceof`, only the test shows the class. */
function isZodBytes({ zodSchema }: ZodPart): boolean {
  const { type, fn: accepts } = zodSchema._zod.def;
  try {
    return type === "custom" && accepts?.(Buffer.alloc(0)) === true && accepts({}) === false;
  } catch {
    return false;
  }
}

/** The names of application.proto, where Zod has others. */
function formatOfRow({ zodSchema }: ZodPart): { format?: string } {
  const { format, local, offset } = zodSchema._zod.def;
  if (format === "base64") return { format: "byte" };
  return format === "datetime" && local ? { format: offset ? "date-time" : "local-date-time" } : {};
}

function isBytesClass(kind: unknown): boolean {
  return kind === Uint8Array || kind === Buffer;
}

function refuseClass(): never {
  throw new TypeError("an instance of a class has no form in JSON, except for a Date and a Uint8Array");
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
