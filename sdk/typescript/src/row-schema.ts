// The JSON Schema of a stored row, and the fields of an index in it.

import { checkText } from "./encoding.js";
import { fieldOf, hasFields } from "./fields.js";
import { Index_Order as Order } from "./generated/smrcloud/v1/application.js";
import { jsonSchemaOf } from "./json-schema.js";
import { isDescribed, type JsonSchema, type Schema } from "./schema.js";

/** As JSON text. A table also works with a schema that cannot describe itself. */
export function describeRow(schema: Schema | undefined): string | undefined {
  try {
    if (!schema || !isDescribed(schema)) return undefined;
    // A stored row is an input. With this option, Zod leaves open only the fields that it cannot describe.
    return JSON.stringify(jsonSchemaOf(schema, "input", { exactNumbers: true }));
  } catch {
    return undefined;
  }
}

/** Throws if the schema shows that no row can have a sortable value at a path such as `address.city`. */
export function findField(row: JsonSchema, path: string, place: string): { pointer: string; order: Order } {
  const steps = checkText(path).split(".");
  let forms = formsOf(row, row);
  for (const step of steps) {
    const names = new Set(forms.flatMap(({ properties }) => Object.keys(properties ?? {})));
    forms = forms.flatMap((form) => formsOf(memberOf(form, step), row));
    if (forms.length === 0)
      throw new TypeError(
        `${place}: the schema has no field "${step}"; it has ${[...names].join(", ") || "none"}`,
      );
  }
  if (forms.every(({ type }) => type === "object" || type === "array"))
    throw new TypeError(`${place}: field "${path}" is not stored as text, a number or a boolean`);
  return {
    pointer: steps.map((step) => `/${step.replaceAll("~", "~0").replaceAll("/", "~1")}`).join(""),
    order: forms.every(({ format }) => format === "date-time") ? Order.TIME : Order.BYTES,
  };
}

function memberOf({ type = "object", properties, additionalProperties }: JsonSchema, name: string): unknown {
  return (
    [type].flat().includes("object") && (fieldOf(properties, name) ?? additionalProperties ?? !properties)
  );
}

/** The members of unions and intersections, with references followed, and without null. */
function formsOf(schema: unknown, root: JsonSchema): JsonSchema[] {
  if (!hasFields(schema)) return schema ? [{}] : [];
  if (typeof schema.$ref === "string")
    return formsOf(schema.$ref.split("/").slice(1).reduce<unknown>(fieldOf, root) ?? true, root);
  const members = schema.anyOf ?? schema.oneOf ?? schema.allOf;
  if (!schema.type && Array.isArray(members)) return members.flatMap((member) => formsOf(member, root));
  return schema.type === "null" ? [] : [schema];
}
