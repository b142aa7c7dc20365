import { Access, Grant, LockedEntry } from "./access.js";
import type { Context } from "./context.js";
import { checkInteger, type Codec, decodeText, encodeText } from "./encoding.js";
import type { Entry, Lock } from "./lock.js";

const MAX_SCAN_LIMIT = 2 ** 32 - 1;

/**
 * Values by key, sorted by the UTF-8 bytes of the keys. A command holds at most one explicit lock of a table.
 *
 * In an atomic application, each call locks its keys until the command ends. In any other, a call without a
 * lock takes and releases one by itself, and a command with a lock uses only the locked keys.
 */
export class Table<Value> {
  readonly #access: Access<Value, undefined>;

  /** @internal */
  constructor(container: number, codec: Codec<Value>) {
    this.#access = new Access(container, codec, () => undefined);
  }

  get(ctx: Context, key: string): Promise<Value | undefined> {
    return this.#access.read(ctx, key);
  }

  put(ctx: Context, key: string, value: Value): void {
    this.#access.write(ctx, key, value);
  }

  delete(ctx: Context, key: string): void {
    this.#access.delete(ctx, key);
  }

  /** The entries of a range at one moment, sorted by key. */
  async scan(ctx: Context, { start = "", end, limit }: Range = {}): Promise<[key: string, value: Value][]> {
    const { container, codec } = this.#access;
    if (limit !== undefined) checkInteger("the limit", limit, { max: MAX_SCAN_LIMIT });
    const scan = { start: encodeText(start), end: end === undefined ? undefined : encodeText(end), limit };
    const { entries } = await ctx.run.request({ container, scan });
    return entries.map(({ key, value = new Uint8Array() }) => [decodeText(key), codec.decode(value)]);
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
    await ctx.run.request({ container, lockAll: {} });
    return new Grant(ctx, container);
  }
}

export interface Range {
  /** The first key, included. */
  start?: string | undefined;
  /** Excluded. */
  end?: string | undefined;
  limit?: number | undefined;
}
