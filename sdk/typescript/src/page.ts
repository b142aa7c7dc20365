import type { Access } from "./access.js";
import type { Context } from "./context.js";
import { type Issue, pathOf } from "./revival.js";
import { checkText, decodeText, encodeLimit } from "./encoding.js";
import { fieldOf } from "./fields.js";
import type { Query } from "./generated/smrcloud/v1/application.js";
import { type DescribedSchema, type JsonSchema, type Schema, validate } from "./schema.js";

/** Rows of a query. If more follow, the same query with `cursor` gives the next page. */
export interface Page<Value> {
  rows: Row<Value>[];
  cursor: string | null;
}

export interface Row<Value> {
  key: string;
  value: Value;
}

/** The command is refused if it passes the cursor of another query, or a limit below 1. */
export interface Paging {
  /** The last row comes first. */
  backwards?: boolean | undefined;
  /** The most rows of a page. Without it, one page has all. */
  limit?: number | undefined;
  /** That of the previous page. */
  cursor?: string | null | undefined;
}

/** The schema of a page, for the `output` of a command and for its clients. */
export function pageOf<Input, Output>(
  value: DescribedSchema<Input, Output>,
): DescribedSchema<Page<Input>, Page<Output>> {
  const { vendor, jsonSchema } = value["~standard"];
  return {
    "~standard": {
      vendor,
      validate: (page) => validatePage(value, page),
      jsonSchema: {
        input: (target) => describePage(jsonSchema.input(target)),
        output: (target) => describePage(jsonSchema.output(target)),
      },
    },
  };
}

/** @internal */
export async function readPage<Value>(
  ctx: Context,
  { container, codec }: Access<Value, undefined>,
  range: Pick<Query, "keys" | "index">,
  { backwards = false, limit, cursor }: Paging,
): Promise<Page<Value>> {
  // A client may have chosen it. The host refuses 0 with a reason, where an exception is a fault.
  const most = encodeLimit(limit && Math.min(Math.max(limit, 0), 2 ** 32 - 1));
  const query = { ...range, reverse: backwards, limit: most, cursor: checkText(cursor ?? "") };
  const result = await ctx.run.request({ container, query });
  const rows = result.entries.map(({ key, value = new Uint8Array() }) => ({
    key: decodeText(key),
    value: codec.decode(value),
  }));
  return { rows, cursor: result.cursor ?? null };
}

function validatePage<Output>(schema: Schema<unknown, Output>, page: unknown) {
  const [given, cursor] = [fieldOf(page, "rows"), fieldOf(page, "cursor")];
  if (!Array.isArray(given) || (cursor !== null && typeof cursor !== "string"))
    return { issues: [{ message: "expected a page with rows and a cursor" }] };
  const rows: Row<Output>[] = [];
  const issues = given.flatMap((row, index): Issue[] => {
    const [key, verdict] = [fieldOf(row, "key"), validate(schema, fieldOf(row, "value"))];
    if (typeof key !== "string") return [{ message: "expected a string", path: ["rows", index, "key"] }];
    if (verdict.issues) return verdict.issues.map((issue) => inRow(index, issue));
    rows.push({ key, value: verdict.value });
    return [];
  });
  return issues.length > 0 ? { issues } : { value: { rows, cursor } };
}

/** Inherits the details that show where a date is expected. They may be getters. */
function inRow(index: number, issue: Issue): Issue {
  return Object.create(issue, { path: { value: ["rows", index, "value", ...pathOf(issue)] } }) as Issue;
}

function describePage(root: JsonSchema): JsonSchema {
  // A recursive type refers to the root, which is the page from here on. `Components` names the definition.
  const moved = JSON.stringify(root).replaceAll('"$ref":"#"', '"$ref":"#/$defs/__schemaValue"');
  const { $schema, $defs, ...value } = JSON.parse(moved) as JsonSchema;
  const object = (properties: JsonSchema) => ({
    type: "object",
    properties,
    required: Object.keys(properties),
  });
  const rows = { type: "array", items: object({ key: { type: "string" }, value }) };
  return {
    $schema,
    $defs: { ...($defs as object), ...(moved !== JSON.stringify(root) && { __schemaValue: value }) },
    ...object({ rows, cursor: { anyOf: [{ type: "string" }, { type: "null" }] } }),
  };
}
