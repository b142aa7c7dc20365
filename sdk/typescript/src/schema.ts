// The parts of Standard Schema and Standard JSON Schema (standardschema.dev) that the SDK uses. Zod, ArkType
// and Valibot implement them, so the SDK depends on none of these.

import { types } from "node:util";

import { expectsDate, type Issue, pathOf, revive } from "./revival.js";
import { MisuseError } from "./errors.js";
import { pathText, plainCopy } from "./fields.js";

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

type Fail = (path: string, message: string) => Error;

/** The output for `value`, or the error that `fail` makes of the first issue. A path is `seats[2].row`. */
export function check<Output>(schema: Schema<unknown, Output>, value: unknown, fail: Fail): Output {
  const verdict = validate(schema, value);
  if (verdict.issues) throw errorOf(verdict.issues, fail);
  return verdict.value;
}

/** As `check`, for parsed JSON. It replaces parts of `value` where the schema expects dates or bytes. */
export function checkParsed<Output>(schema: Schema<unknown, Output>, value: unknown, fail: Fail): Output {
  const holder = { value };
  // A schema may change its input, and the next attempt would change it again.
  const attempt = () => validate(schema, plainCopy(holder.value));
  let verdict = attempt();
  while (verdict.issues && revive(holder, verdict.issues)) verdict = attempt();
  if (!verdict.issues) return verdict.value;
  const advice =
    verdict.issues[0] && expectsDate(verdict.issues[0]) ? "; write a time as 2027-02-03T09:30:00Z" : "";
  throw errorOf(verdict.issues, (path, message) => fail(path, message + advice));
}

export function isDescribed(schema: Schema): schema is DescribedSchema {
  return "jsonSchema" in schema["~standard"];
}

/** For `check`, where a mismatch is the application's mistake. */
export function mismatchOf(what: string): (path: string, message: string) => TypeError {
  return (path, message) =>
    new TypeError(`${what} does not fit its schema${path && ` at ${path}`}: ${message}`);
}

export function validate<Output>(schema: Schema<unknown, Output>, value: unknown): Verdict<Output> {
  const verdict = schema["~standard"].validate(value);
  if (!types.isPromise(verdict)) return verdict;
  // Zod also gives a promise if a refinement throws. Its rejection must not end the process.
  verdict.catch(() => undefined);
  throw new MisuseError("a schema must not be async, and its refinements must not throw");
}

function errorOf([issue = { message: "it is not valid" }]: readonly Issue[], fail: Fail): Error {
  return fail(pathText(pathOf(issue)), issue.message);
}
