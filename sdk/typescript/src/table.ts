import { Access, Grant, LockedEntry } from "./access.js";
import type { Context } from "./context.js";
import { checkText, type Codec, decodeText, encodeLimit, encodeText } from "./encoding.js";
import type { Container } from "./generated/smrcloud/v1/application.js";
import type { Entry, Lock } from "./lock.js";
import { type Page, type Paging, readPage } from "./page.js";
import { findFields } from "./row-schema.js";
import type { Schema } from "./schema.js";
import { type CheckedPaths, type FieldTypes, Index, type IndexOptions } from "./table-index.js";

/** No text in UTF-8 has this byte. */
const ABOVE_UTF8 = Uint8Array.of(0xff);

/**
 * Values by key, sorted by the UTF-8 bytes of the keys. A command holds at most one explicit lock of a table.
 *
 * In an atomic application, each call locks its keys until the command ends. In any other, a call without a
 * lock takes and releases one by itself, and a command with a lock uses only the locked keys.
 */
export class Table<Value> {
  readonly #access: Access<Value, undefined>;
  readonly #editable: () => Container;
  readonly #schema: Schema | undefined;

  /** @internal */
  constructor(container: number, codec: Codec<Value>, editable: () => Container, schema?: Schema) {
    this.#access = new Access(container, codec, () => undefined);
    this.#editable = editable;
    this.#schema = schema;
  }

  /**
   * Declares an index over fields such as `["name", "address.city"]`, in an atomic application. A missing
   * field counts as its default, or else as null.
   */
  index<const Paths extends readonly string[]>(
    name: string,
    fields: Paths extends CheckedPaths<Value, Paths> ? Paths : NoInfer<CheckedPaths<Value, Paths>>,
    options?: IndexOptions,
  ): Index<Value, FieldTypes<Value, Paths>>;
  index(name: string, fields: unknown, { unique = false }: IndexOptions = {}): unknown {
    const table = this.#editable();
    const place = `index "${checkText(name)}" of "${table.name}"`;
    if (!Array.isArray(fields)) throw new TypeError(`${place} needs an array of fields`);
    const found = findFields(this.#schema, fields as string[], place);
    const declared = {
      name,
      unique,
      fields: found.map(({ pointer }) => pointer),
      orders: found.map(({ order }) => order),
      defaults: found.flatMap(({ defaults }, field) => defaults.map((each) => ({ ...each, field }))),
    };
    return new Index(this.#access, table.indexes.push(declared) - 1, declared);
  }

  get(ctx: Context, key: string): Promise<Value | undefined> {
    return this.#access.read(ctx, key);
  }

  /** As `get` for each key, in one request unless the command holds an explicit lock of the table. */
  getMany(ctx: Context, keys: readonly string[]): Promise<(Value | undefined)[]> {
    return this.#access.readMany(ctx, keys);
  }

  put(ctx: Context, key: string, value: Value): void {
    this.#access.write(ctx, key, value);
  }

  delete(ctx: Context, key: string): void {
    this.#access.delete(ctx, key);
  }

  /** The entries of a range at one moment, sorted by key. */
  async scan(ctx: Context, range: Range = {}): Promise<[key: string, value: Value][]> {
    const { container, codec } = this.#access;
    const scan = { ...boundsOf(range), limit: encodeLimit(range.limit) };
    const { entries } = await ctx.run.request(
      range.backwards ? { container, scanBack: scan } : { container, scan },
    );
    return entries.map(({ key, value = new Uint8Array() }) => [decodeText(key), codec.decode(value)]);
  }

  /** As `scan`, in pages of `limit` rows. */
  async page(ctx: Context, range: Range & Paging = {}): Promise<Page<Value>> {
    return await readPage(ctx, this.#access, { keys: boundsOf(range) }, range);
  }

  lock(ctx: Context, key: string): Promise<Entry<Value> & Lock> {
    return this.#access.lockEntry(ctx, key);
  }

  /** Locks several different keys at once, without a deadlock. The entries have the order of the keys. */
  lockEach<const Keys extends readonly string[]>(
    ctx: Context,
    keys: Keys,
  ): Promise<{ [Index in keyof Keys]: Entry<Value> } & Lock>;
  async lockEach(ctx: Context, keys: readonly string[]): Promise<readonly Entry<Value>[] & Lock> {
    const grant = await this.#access.lock(ctx, keys);
    const entries = keys.map((key) => new LockedEntry(this.#access, grant, key));
    const unlock = () => grant.unlock();
    return Object.assign(entries, { unlock, [Symbol.dispose]: unlock });
  }

  /** Locks the whole table. `get`, `put`, `delete` and `scan` work under this lock. */
  async lockAll(ctx: Context): Promise<Lock> {
    const { container } = this.#access;
    const [granted, grant] = [ctx.run.request({ container, lockAll: {} }), new Grant(ctx, container)];
    await granted;
    return grant;
  }
}

export interface Range {
  /** The first key, included. */
  start?: string | undefined;
  /** Excluded. */
  end?: string | undefined;
  /** Only the keys that begin with this. */
  prefix?: string | undefined;
  /** The last key comes first, and `limit` counts from there. */
  backwards?: boolean | undefined;
  limit?: number | undefined;
}

function boundsOf({ start = "", end, prefix = "" }: Range) {
  const starts = [start, prefix].map(encodeText);
  const ends = end === undefined ? [] : [encodeText(end)];
  if (prefix) ends.push(Buffer.concat([encodeText(prefix), ABOVE_UTF8]));
  const sorted = (keys: Uint8Array[]) => keys.sort((a, b) => Buffer.compare(a, b));
  return { start: sorted(starts)[1] ?? new Uint8Array(), end: sorted(ends)[0] };
}
