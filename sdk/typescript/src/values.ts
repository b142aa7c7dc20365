import { type Difference, differences, explain } from "./differences.js";
import type { Codec } from "./encoding.js";
import { LossyWrite } from "./errors.js";
import { hasFields, isPlain, isSimpleJson, pathText } from "./fields.js";
import { type JsonCodec, jsonCodec, type JsonOptions } from "./json.js";
import { checkParsed, mismatchOf, type Schema } from "./schema.js";
import { attachUnknown, unknownOf } from "./unknown-fields.js";

/** The keys of a record count as fields, so their number has no other limit. */
const MAX_WARNINGS = 100;

/** The JSON values of one container or migration. Each write is read back, and compared with what was given. */
export class Values<Value> implements Codec<Value> {
  readonly #owner: Owner;
  readonly #schema: Schema<unknown, Value> | undefined;
  readonly #losses: Losses;
  readonly #json: JsonCodec<unknown>;
  readonly #warned = new Set<string>();

  constructor(
    owner: Owner,
    options: JsonOptions & { schema?: Schema<unknown, Value> | undefined },
    losses: Losses = "refused",
  ) {
    this.#owner = owner;
    this.#schema = options.schema;
    this.#losses = losses;
    this.#json = jsonCodec(options);
  }

  decode(bytes: Uint8Array): Value {
    return this.#read(bytes, "a stored value");
  }

  encode(value: Value): Uint8Array {
    if (!this.#schema && isSimpleJson(value)) return Buffer.from(JSON.stringify(value));
    const unknown = new Map<string, string>();
    const known = this.#write(value, (id, name) => (unknown.set(id, name), false));
    for (const difference of known.found) this.#judge(difference);
    // Clients read events, and must not get fields that the program does not know.
    const isCarrying = unknown.size > 0 && this.#owner.kind !== "stream";
    const { bytes, read, found } = isCarrying ? this.#withUnknown(value, known, unknown) : known;
    if (this.#losses === "warned" || found.every(({ given }) => given !== undefined)) return bytes;
    // Unless it is stored, a default from the clock or a random id is another one at each read.
    const completed = this.#tryWrite(read, () => true);
    return completed?.found.length === 0 ? completed.bytes : bytes;
  }

  /** For a rehearsal: the stored value without the fields that the schema does not know. */
  encodeAgain(bytes: Uint8Array): Uint8Array {
    const value = this.decode(bytes);
    try {
      return this.#schema ? this.#json.encode(value) : bytes;
    } catch {
      // The row is readable. Its value has no form in JSON, so no write of it can lose a field.
      return bytes;
    }
  }

  #read(bytes: Uint8Array, what: string): Value {
    const stored = this.#json.decode(bytes);
    if (!this.#schema) return stored as Value;
    const value = checkParsed(this.#schema, stored, mismatchOf(what));
    return attachUnknown(value, stored) as Value;
  }

  #write(value: Value, keeps: Keeps): Written<Value> {
    const bytes = this.#json.encode(value, (form, original) => {
      if (!hasFields(form)) return form;
      const kept = unknownOf(original).filter(([name]) => keeps([name, ...Object.keys(form)].join(), name));
      return kept.length > 0 ? { ...Object.fromEntries(kept), ...form } : form;
    });
    // A value that fails here would fail each later read.
    const read = this.#read(bytes, "the value");
    return { bytes, read, found: differences(value, read) };
  }

  #tryWrite(value: Value, keeps: Keeps): Written<Value> | undefined {
    try {
      return this.#write(value, keeps);
    } catch {
      return undefined;
    }
  }

  /**
   * Adds each unknown field that does not change what is read. One may, if the value comes from another table
   * or has become another option of a union. Only a migration may make such a field known.
   */
  #withUnknown(value: Value, known: Written<Value>, names: Map<string, string>): Written<Value> {
    const isMigration = this.#owner.kind === "migration";
    const expected = new Set(known.found.map(({ path }) => pathText(path)));
    const isHarmless = ({ path, given }: Difference) =>
      expected.has(pathText(path)) || (isMigration && given === undefined);
    const attempt = (kept: Set<string>) => {
      const written = this.#tryWrite(value, (id) => kept.has(id));
      return written?.found.every(isHarmless) ? written : undefined;
    };

    const whole = attempt(new Set(names.keys()));
    if (whole) return whole;
    const kept = new Set<string>();
    let best = known;
    for (const [id, name] of names) {
      const written = attempt(kept.add(id));
      best = written ?? best;
      if (written) continue;
      kept.delete(id);
      this.#warn(name, `the unknown field \`${name}\` is not kept, since it would change the value here`);
    }
    return best;
  }

  #judge(difference: Difference): void {
    const { path, given, read } = difference;
    const { kind, name } = this.#owner;
    if (given === undefined) return;
    const losesType =
      given instanceof Date ? typeof read === "string" : given instanceof Uint8Array && isPlain(read);
    // Another schema reads these values: that of the client, or of the table.
    if (losesType && !this.#schema && (kind === "stream" || kind === "migration")) return;
    const field = pathText(path);
    const text = `${field ? `field \`${field}\`` : "the value"} ${explain(difference)}`;
    if (this.#losses === "refused" || losesType) throw new LossyWrite(`${kind} ${name}: ${text}`, field);
    this.#warn(field.replace(/\[\d+\]/g, "[]"), text);
  }

  #warn(field: string, text: string): void {
    if (this.#warned.has(field) || this.#warned.size >= MAX_WARNINGS) return;
    this.#warned.add(field);
    console.warn(`warning: ${this.#owner.kind} ${this.#owner.name}: ${text}`);
  }
}

/** What happens to a write that would be read as another value. */
export type Losses = "refused" | "warned";

export interface Owner {
  kind: "table" | "cell" | "stream" | "migration";
  name: string;
}

/** Unknown fields have the same `id` if they have one name, in objects with the same keys. */
type Keeps = (id: string, name: string) => boolean;

interface Written<Value> {
  bytes: Uint8Array;
  read: Value;
  found: Difference[];
}
