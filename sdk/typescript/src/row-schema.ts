// The JSON Schema of a stored row, and the fields of an index in it.

import { checkText } from "./encoding.js";
import { fieldOf, hasFields } from "./fields.js";
import { type Default, Index_Order as Order } from "./generated/smrcloud/v1/application.js";
import { describeTwice, jsonSchemaOf } from "./json-schema.js";
import { writeResult } from "./json.js";
import { type DescribedSchema, isDescribed, type JsonSchema, type Schema } from "./schema.js";

/** With this option, Zod leaves open only the fields that it cannot describe. */
const LENIENT = { exactNumbers: true };
const TIMES: unknown[] = ["date-time", "local-date-time"];
/** A program may have taken such a default from the clock or from chance at its start. */
const UNSTEADY = [...TIMES, "date", "time", "uuid"];

export interface IndexedField {
  pointer: string;
  order: Order;
  defaults: Omit<Default, "field">[];
}

/** As JSON text. A table also works with a schema that cannot describe itself. */
export function describeRow(schema: Schema | undefined): string | undefined {
  return ifDescribed(schema, (row) => JSON.stringify(jsonSchemaOf(row, "row", LENIENT)));
}

/** Throws if the schema shows that no row can have a sortable value at a path such as `address.city`. */
export function findFields(schema: Schema | undefined, paths: string[], place: string): IndexedField[] {
  const [row = {}, again = row] = ifDescribed(schema, (row) => describeTwice(row, "row", LENIENT)) ?? [];
  return paths.map((path) => {
    const steps = checkText(path).split(".");
    const forms = formsAt(row, steps, place).at(-1) ?? [];
    if (forms.every(({ type, format }) => (type === "object" && format !== "binary") || type === "array"))
      throw new TypeError(`${place}: field "${path}" is not stored as text, a number or a boolean`);
    const pointer = steps.map((step) => `/${step.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("");
    const [gaps = [], others = []] = [row, again].map((root) => gapsOf(root, steps, place));
    const isSteady = !forms.some(({ format }) => UNSTEADY.includes(format));
    const defaults = gaps.flatMap(({ values, isNullable }, depth) => {
      const [value = "null", ...rest] = new Set([...values, ...(others[depth]?.values ?? [])]);
      if (value === "null" && rest.length === 0) return [];
      const isConstant = isSteady && rest.length === 0;
      // Where the schema has no null, only `catch` can read one.
      return [
        { depth, value: isConstant ? inStoredForm(value, forms) : undefined, replacesNull: !isNullable },
      ];
    });
    return { pointer, order: orderOf(forms), defaults };
  });
}

function ifDescribed<Value>(schema: Schema | undefined, describe: (row: DescribedSchema) => Value) {
  try {
    return schema && isDescribed(schema) ? describe(schema) : undefined;
  } catch {
    return undefined;
  }
}

function orderOf(forms: JsonSchema[]): Order {
  if (forms.every(({ format }) => TIMES.includes(format))) return Order.TIME;
  return forms.some(({ format }) => format === "decimal") ? Order.NUMBER : Order.BYTES;
}

/** The forms of the row, and of the value after each step. */
function formsAt(row: JsonSchema, steps: string[], place: string): JsonSchema[][] {
  let forms = formsOf(row, row);
  const all = [forms];
  for (const step of steps) {
    const names = new Set(forms.flatMap(({ properties }) => Object.keys(properties ?? {})));
    forms = forms.flatMap((form) => formsOf(memberOf(form, step), row));
    if (forms.length === 0)
      throw new TypeError(
        `${place}: the schema has no field "${step}"; it has ${[...names].join(", ") || "none"}`,
      );
    all.push(forms);
  }
  return all;
}

/** For each step: the JSON that the last one may have if a row lacks this one. */
function gapsOf(
  row: JsonSchema,
  steps: string[],
  place: string,
): { values: string[]; isNullable: boolean }[] {
  const holders = formsAt(row, steps, place);
  const membersAt = (depth: number) =>
    (holders[depth] ?? []).map(({ properties }) => fieldOf(properties, steps[depth] ?? ""));
  const partsAt = (depth: number) => membersAt(depth).flatMap((member) => partsOf(member, row));
  // The host cannot distinguish the members of a union, and one of them may never have the field.
  const defaultsAt = (depth: number) =>
    membersAt(depth).includes(undefined) ? [] : partsAt(depth).filter((part) => "default" in part);
  const within = (value: unknown, depth: number): string[] => {
    if (depth === steps.length || !hasFields(value))
      return [JSON.stringify(depth === steps.length ? value : null)];
    const member = fieldOf(value, steps[depth] ?? "");
    return member === undefined ? valuesAt(depth) : within(member, depth + 1);
  };
  const valuesAt = (depth: number) => defaultsAt(depth).flatMap((part) => within(part.default, depth + 1));
  return steps.map((_, depth) => ({
    values: valuesAt(depth),
    isNullable: partsAt(depth).some(({ type }) => [type].flat().includes("null")),
  }));
}

/** A library writes a default of bytes by `JSON.stringify`. */
function inStoredForm(json: string, forms: JsonSchema[]): string {
  const value: unknown = JSON.parse(json);
  if (!hasFields(value) || !forms.some(({ format }) => format === "binary")) return json;
  return writeResult(Uint8Array.from(Object.values(value.data ?? value) as number[]));
}

function memberOf({ type = "object", properties, additionalProperties }: JsonSchema, name: string): unknown {
  return (
    [type].flat().includes("object") && (fieldOf(properties, name) ?? additionalProperties ?? !properties)
  );
}

/** The members of unions and intersections, with references followed, and without null. */
function formsOf(schema: unknown, root: JsonSchema): JsonSchema[] {
  return partsOf(schema, root).filter((part) => innerOf(part, root).length === 0 && part.type !== "null");
}

/** A schema, and all those that it combines or refers to. */
function partsOf(schema: unknown, root: JsonSchema): JsonSchema[] {
  if (!hasFields(schema)) return schema ? [{}] : [];
  return [schema, ...innerOf(schema, root).flatMap((inner) => partsOf(inner, root))];
}

function innerOf(schema: JsonSchema, root: JsonSchema): unknown[] {
  if (typeof schema.$ref === "string")
    return [schema.$ref.split("/").slice(1).reduce<unknown>(fieldOf, root) ?? true];
  const members = schema.anyOf ?? schema.oneOf ?? schema.allOf;
  return !schema.type && Array.isArray(members) ? members : [];
}
