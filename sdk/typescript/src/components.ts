import type { JsonSchema } from "./schema.js";

const PREFIX = "#/components/schemas/";

/** The named schemas of an application. A library puts them under `$defs` of each schema that uses them. */
export class Components {
  /** JSON text by name. */
  readonly schemas = new Map<string, string>();

  /**
   * Takes the definitions out of `root`, and returns the rest with references to them. Definitions without a
   * name get `owner` as theirs. If a name has another meaning already, all get a suffix.
   */
  add(root: JsonSchema, owner: string, suffix: string): JsonSchema {
    const { $defs = {}, ...body } = root;
    delete body.$schema;
    const definitions = Object.entries($defs as Record<string, JsonSchema>).map(([name, schema]) => ({
      pointer: `#/$defs/${name.replaceAll("~", "~0").replaceAll("/", "~1")}`,
      name: name.replace(/^__schema/, owner),
      schema,
    }));
    if (JSON.stringify(root).includes('"$ref":"#"'))
      definitions.push({ pointer: "#", name: owner, schema: body });

    for (let attempt = 0; ; attempt++) {
      const ending = ["", suffix][attempt] ?? `${suffix}${attempt}`;
      const nameOf = (name: string) => name.replace(/[^\w.-]/g, "_") + ending;
      const references = new Map(definitions.map(({ pointer, name }) => [pointer, PREFIX + nameOf(name)]));
      const write = (schema: JsonSchema) =>
        JSON.stringify(schema, (key, value: unknown) =>
          key === "$ref" && typeof value === "string" ? (references.get(value) ?? value) : value,
        );
      const named = definitions.map(({ name, schema }) => [nameOf(name), write(schema)] as const);
      if (named.some(([name, text]) => (this.schemas.get(name) ?? text) !== text)) continue;
      for (const [name, text] of named) this.schemas.set(name, text);
      return JSON.parse(write(body)) as JsonSchema;
    }
  }

  /** The schema itself, or the one to which it refers. */
  resolve(schema: JsonSchema): JsonSchema {
    const text = typeof schema.$ref === "string" && this.schemas.get(schema.$ref.slice(PREFIX.length));
    return text ? (JSON.parse(text) as JsonSchema) : schema;
  }
}
