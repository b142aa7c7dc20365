import type { Access } from "./access.js";
import type { Context } from "./context.js";
import { checkText } from "./encoding.js";
import * as wire from "./generated/smrcloud/v1/application.js";
import { writeResult } from "./json.js";
import type { ExactNumber } from "./number.js";
import { type Page, type Paging, readPage, type Row } from "./page.js";

/** Only null precedes it. */
const LEAST = "false";

/**
 * The rows of a table, sorted by some of their fields and then by key. `Types` are those of the fields. A
 * query names the `values` of the first fields, which may be null, and sees the earlier writes of its command.
 */
export class Index<Value, Types extends readonly unknown[]> {
  readonly #access: Access<Value, undefined>;
  readonly #position: number;
  readonly #declared: wire.Index;

  /** @internal */
  constructor(access: Access<Value, undefined>, position: number, declared: wire.Index) {
    this.#access = access;
    this.#position = position;
    this.#declared = declared;
  }

  /** The rows with these values. */
  async get(ctx: Context, values: Leading<Types>, paging: Paging = {}): Promise<Page<Value>> {
    return await readPage(ctx, this.#access, { index: this.#equalTo(values, 0) }, paging);
  }

  /** The first row with these values, such as the only one in a unique index. */
  async first(
    ctx: Context,
    values: Leading<Types>,
    { backwards }: Pick<Paging, "backwards"> = {},
  ): Promise<Row<Value> | undefined> {
    return (await this.get(ctx, values, { backwards, limit: 1 })).rows[0];
  }

  /** The rows with these values whose next field is text that begins with `startsWith`. */
  async prefix(
    ctx: Context,
    values: Leading<Types>,
    options: Paging & { startsWith: string },
  ): Promise<Page<Value>> {
    const index = { ...this.#equalTo(values, 1), startsWith: checkText(options.startsWith) };
    if (this.#declared.orders[index.equal.length] !== wire.Index_Order.BYTES)
      throw new TypeError(`index "${this.#declared.name}": a time or a decimal has no prefix; use range`);
    return await readPage(ctx, this.#access, { index }, options);
  }

  /** The rows with these values whose next field lies from `start` to `end`. Null is in no range. */
  async range<const Given extends Leading<Types>>(
    ctx: Context,
    values: Given,
    options: Paging & Bounds<Types[Given["length"]]> = {},
  ): Promise<Page<Value>> {
    const [start = LEAST, end] = [options.start, options.end].map((bound) =>
      bound === undefined || bound === null ? undefined : writeResult(bound),
    );
    return await readPage(ctx, this.#access, { index: { ...this.#equalTo(values, 1), start, end } }, options);
  }

  #equalTo(values: unknown, furtherFields: number): wire.IndexRange {
    const most = this.#declared.fields.length - furtherFields;
    if (!Array.isArray(values) || values.length > most)
      throw new TypeError(
        `index "${this.#declared.name}": this query takes an array of at most ${most} values`,
      );
    return { index: this.#position, equal: Array.from(values, writeResult) };
  }
}

export interface IndexOptions {
  /** A command is refused if two rows agree in all fields of the index at its end, and none is null. */
  unique?: boolean;
}

export interface Bounds<Type> {
  /** Included. */
  start?: Type | null | undefined;
  /** Excluded. */
  end?: Type | null | undefined;
}

type Sortable = string | number | boolean | bigint | Date | ExactNumber | Uint8Array;

/** The type of a field such as `address.city`, or `never` if an index cannot have that field. */
type FieldType<Value, Path> = unknown extends Value
  ? Sortable
  : Value extends Sortable | readonly unknown[]
    ? never
    : Path extends `${infer Name}.${infer Rest}`
      ? Name extends keyof Value
        ? FieldType<Value[Name], Rest>
        : never
      : Path extends keyof Value
        ? unknown extends Value[Path]
          ? Sortable
          : Extract<Value[Path], Sortable | { toJSON(): Sortable }>
        : never;

export type FieldTypes<Value, Paths extends readonly string[]> = {
  [Each in keyof Paths]: FieldType<Value, Paths[Each]>;
};

/** `Paths`, with a text for the compiler's error in place of each wrong one. */
export type CheckedPaths<Value, Paths extends readonly string[]> = {
  [Each in keyof Paths]: [FieldType<Value, Paths[Each]>] extends [never]
    ? "a field with text, a number, a boolean, a date or bytes"
    : Paths[Each];
};

type Leading<Types extends readonly unknown[]> = Types extends readonly [...infer Rest, unknown]
  ? OrNull<Types> | Leading<Rest>
  : OrNull<Types>;

type OrNull<Types extends readonly unknown[]> = { readonly [Each in keyof Types]: Types[Each] | null };
