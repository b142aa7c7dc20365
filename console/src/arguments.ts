// From the JSON Schema of a command to the shape of its form, and from the filled form to its arguments.
// The replicas check bounds and patterns, so this only refuses what has no value of the type.

import { Digits, type Json, parse, stringify } from "./json";

/** A required field of its own type would nest without end. */
const DEPTH_MAX = 16;

type Bound = "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "minItems";

export interface Keywords extends Partial<Record<Bound, Digits>> {
  $ref?: string;
  type?: string | string[];
  title?: string;
  description?: string;
  format?: string;
  default?: Json;
  const?: Json;
  enum?: Json[];
  anyOf?: JsonSchema[];
  oneOf?: JsonSchema[];
  allOf?: JsonSchema[];
  properties?: Record<string, JsonSchema>;
  required?: string[];
  additionalProperties?: JsonSchema;
  items?: JsonSchema;
  prefixItems?: JsonSchema[];
}

type JsonSchema = Keywords | boolean;

export interface Catalog {
  commands: Record<string, { usage: string; description: string; arguments: Keywords }>;
  schemas: Record<string, JsonSchema>;
}

/** The input for one value, as far as the user has given it. */
export interface Draft {
  /** The typed text, or the index of a choice or of a variant. */
  text?: string;
  /** Whether an optional object, list or map is switched on. */
  isGiven?: boolean;
  /** Fields, items, entries or variants, by position. */
  parts?: Draft[];
  /** Of an entry in a map. */
  key?: string;
}

type Kind =
  "string" | "integer" | "number" | "choice" | "union" | "object" | "tuple" | "list" | "map" | "json";

/** Its parts are made on demand, since a schema may refer to itself. */
export class Shape {
  readonly keywords: Keywords;
  /** Whether an empty input stands for `null`. */
  readonly isNullable: boolean;

  constructor(
    schema: JsonSchema,
    private readonly schemas: Catalog["schemas"],
    readonly isRequired = true,
    private readonly depth = 0,
  ) {
    const whole = depth < DEPTH_MAX ? resolved(schema, schemas) : {};
    const variants = variantsOf(whole);
    const others = variants.filter((it) => resolved(it, schemas).type !== "null");
    // Beside another default, `null` stays a variant that the user can choose.
    this.isNullable = others.length < variants.length && (whole.default ?? null) === null;
    const left = this.isNullable ? others : variants;
    const rest = { ...whole, anyOf: undefined, oneOf: undefined };
    this.keywords =
      left.length === 1 ? { ...rest, ...resolved(left[0] ?? {}, schemas) } : { ...rest, anyOf: left };
  }

  get kind(): Kind {
    const { type, properties, prefixItems, allOf } = this.keywords;
    if (this.choices.length > 0) return "choice";
    if (variantsOf(this.keywords).length > 0) return properties ? "json" : "union";
    if (type === "string" || type === "integer" || type === "number") return type;
    if (type === "array") return prefixItems ? "tuple" : "list";
    return type === "object" && !allOf ? (properties ? "object" : "map") : "json";
  }

  get mayBeEmpty() {
    return !this.isRequired || this.isNullable;
  }

  get choices(): Json[] {
    const { type, enum: listed, const: only } = this.keywords;
    if (only !== undefined) return [only];
    return listed ?? (type === "boolean" ? [true, false] : type === "null" ? [null] : []);
  }

  get variants(): Shape[] {
    return variantsOf(this.keywords).map((variant) => this.part(variant));
  }

  /** A catalog sorts properties by name, but lists the required ones as they were declared. */
  get fields(): [string, Shape][] {
    const { properties = {}, required = [], prefixItems } = this.keywords;
    if (prefixItems) return prefixItems.map((item, index) => [`${index + 1}`, this.part(item)]);
    const names = [...new Set([...required, ...Object.keys(properties)])];
    return names.map((name) => [name, this.part(properties[name] ?? {}, required.includes(name))]);
  }

  get item(): Shape {
    return this.part(this.keywords.items ?? this.keywords.additionalProperties ?? {});
  }

  /** A list that must not be empty begins with an item. */
  items({ parts }: Draft): Draft[] {
    return parts ?? (Number(this.keywords.minItems?.text) > 0 ? [{}] : []);
  }

  /** `undefined` leaves the value out. An error names the `path` of the input. */
  read(draft: Draft, path: string): Json | undefined {
    const { text = "", parts = [], isGiven } = draft;
    if (this.mayBeEmpty && !text && !isGiven) return this.isRequired ? null : undefined;
    const refuse = (why: string): never => {
      throw new Error(`“${path}” ${why}`);
    };
    const chosen = <T>(all: T[]) => (text || all.length === 1 ? all[Number(text)] : refuse("needs a choice"));
    const part = (shape: Shape, name: string | number, draft: Draft = {}) =>
      shape.read(draft, `${path} ${name}`.trim());
    const entries = (all: [string, Json | undefined][]) =>
      new Map(all).size < all.length
        ? refuse("has a key twice")
        : (Object.fromEntries(all.filter(([, value]) => value !== undefined)) as Json);
    switch (this.kind) {
      case "string":
        return text;
      case "integer":
        return digits(text, /^-?\d+$/) ?? refuse("is a whole number, such as 12");
      case "number":
        return digits(text, /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i) ?? refuse("is a number, such as 12.5");
      case "choice":
        return chosen(this.choices);
      case "union":
        return chosen(this.variants)?.read(parts[Number(text)] ?? {}, path);
      case "object":
        return entries(this.fields.map(([name, shape], index) => [name, part(shape, name, parts[index])]));
      case "tuple":
        return this.fields.map(([name, shape], index) => part(shape, name, parts[index]) ?? null);
      case "list":
        return this.items(draft).map((item, index) => part(this.item, index + 1, item) ?? null);
      case "map":
        return entries(parts.map((entry, index) => [entry.key ?? "", part(this.item, index + 1, entry)]));
      case "json":
        try {
          return parse(text);
        } catch {
          return refuse('is JSON, such as "a text", 12 or [1, 2]');
        }
    }
  }

  private part(schema: JsonSchema, isRequired = true) {
    return new Shape(schema, this.schemas, isRequired, this.depth + 1);
  }
}

/** A text without its quotes, and any other value as JSON. */
export const plain = (value: Json, margin?: string) =>
  typeof value === "string" ? value : stringify(value, margin);

/** The same call as words, if their order is certain and the service reads each one as the same value. */
export function wordsOf(usage: string, shape: Shape, values: Record<string, Json>): string[] | undefined {
  const [verb = "", ...places] = usage.split(" ");
  const fields = shape.fields.slice(0, Object.keys(values).length);
  const isWord = ([name, { kind, isRequired, isNullable }]: [string, Shape], index: number) =>
    name in values &&
    !isNullable &&
    ["string", "integer", "number", "choice"].includes(kind) &&
    (isRequired || places[index] === `[${name.toUpperCase()}]`);
  return fields.every(isWord) ? [verb, ...fields.map(([name]) => plain(values[name] ?? null))] : undefined;
}

function resolved(schema: JsonSchema, schemas: Catalog["schemas"], depth = 0): Keywords {
  if (typeof schema !== "object" || depth > DEPTH_MAX) return {};
  const { $ref, allOf, ...own } = schema;
  const title = $ref?.split("/").at(-1);
  const base = title ? schemas[title] : allOf?.length === 1 ? allOf[0] : undefined;
  return base ? { title, ...resolved(base, schemas, depth + 1), ...own } : schema;
}

function variantsOf(keywords: Keywords): JsonSchema[] {
  const { anyOf, oneOf, type } = keywords;
  return anyOf ?? oneOf ?? (Array.isArray(type) ? type.map((type) => ({ ...keywords, type })) : []);
}

const digits = (text: string, form: RegExp) =>
  form.test(text.trim()) ? new Digits(text.trim().replace(/^(-?)0+(?=\d)/, "$1")) : undefined;
