// The parts of Standard Schema and Standard JSON Schema (standardschema.dev) that the SDK uses. Zod, ArkType
// and Valibot implement them, so the SDK depends on none of these.

import { types } from "node:util";

import type { Codec } from "./encoding.js";
import { MisuseError } from "./errors.js";

/** Checks an `Input`, and makes an `Output` of it. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly vendor: string;
    readonly validate: (value: unknown) => Verdict<Output> | Promise<Verdict<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** A schema that also describes itself in JSON Schema, as those of Zod do from version 4.2. */
export type DescribedSchema<Input = unknown, Output = Input> = Schema<Input, Output> & {
  readonly "~standard": { readonly jsonSchema: Record<Direction, (options: Target) => JsonSchema> };
};

export type Direction = "input" | "output";
export type JsonSchema = Record<string, unknown>;

interface Target {
  readonly target: "draft-2020-12";
  readonly libraryOptions?: Record<string, unknown> | undefined;
}

type Verdict<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The output for `value`, or the error that `fail` makes of the first issue. A path is `seats[2].row`. */
export function check<Output>(
  schema: Schema<unknown, Output>,
  value: unknown,
  fail: (path: string, message: string) => Error,
): Output {
  const verdict = schema["~standard"].validate(value);
  if (types.isPromise(verdict)) {
    // Zod also gives a promise if a refinement throws. Its rejection must not end the process.
    verdict.catch(() => undefined);
    throw new MisuseError("a schema must not be async, and its refinements must not throw");
  }
  if (!verdict.issues) return verdict.value;
  const { message = "it is not valid", path = [] } = verdict.issues[0] ?? {};
  const steps = Array.from(path, (step) => (typeof step === "object" ? step.key : step));
  const text = steps.map((step) => (typeof step === "number" ? `[${step}]` : `.${String(step)}`)).join("");
  throw fail(text.replace(/^\./, ""), message);
}

/** For `check`, where a mismatch is the application's mistake. */
export function mismatchOf(what: string): (path: string, message: string) => TypeError {
  return (path, message) =>
    new TypeError(`${what} does not fit its schema${path && ` at ${path}`}: ${message}`);
}

/** Reads each value through the schema, if there is one. */
export function checkedCodec<Value>(codec: Codec<Value>, schema?: Schema<unknown, Value>): Codec<Value> {
  if (!schema) return codec;
  const [stored, written] = [mismatchOf("a stored value"), mismatchOf("the value")];
  return {
    encode(value) {
      const encoded = codec.encode(value);
      // A value that fails here would fail each later read.
      check(schema, codec.decode(encoded), written);
      return encoded;
    },
    decode: (bytes) => check(schema, codec.decode(bytes), stored),
  };
}
