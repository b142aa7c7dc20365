// Reads, writes and locks by key: the operations that tables, cells and mutexes share.

import { types } from "node:util";

import type { Context } from "./context.js";
import { type Codec, encodeDuration, encodeText } from "./encoding.js";
import { MisuseError } from "./errors.js";
import type { Entry, Lock } from "./lock.js";

const AWAITED = new Uint8Array();

export class Access<Value, Missing> {
  constructor(
    readonly container: number,
    readonly codec: Codec<Value>,
    private readonly missing: () => Missing,
  ) {}

  async read(ctx: Context, key: string): Promise<Value | Missing> {
    const { entries } = await ctx.run.request({ container: this.container, read: encodeText(key) });
    return this.decode(entries[0]?.value);
  }

  async readMany(ctx: Context, keys: readonly string[]): Promise<(Value | Missing)[]> {
    const stored = await this.#readDistinct(ctx, [...new Set(keys)]);
    return keys.map((key) => this.decode(stored.get(key)));
  }

  write(ctx: Context, key: string, value: Value): void {
    this.#store(ctx, key, this.codec.encode(value));
  }

  delete(ctx: Context, key: string): void {
    this.#store(ctx, key, undefined);
  }

  async lock(ctx: Context, keys: readonly string[]): Promise<Grant> {
    const { container } = this;
    const granted = ctx.run.request({ container, lock: { keys: keys.map(encodeText) } });
    // Another branch of the handler may write a key before the values arrive.
    const grant = new Grant(ctx, container, new Map(keys.map((key) => [key, AWAITED])));
    const { entries } = await granted;
    keys.forEach((key, index) => {
      if (grant.values.get(key) === AWAITED) grant.values.set(key, entries[index]?.value);
    });
    return grant;
  }

  async lockEntry(ctx: Context, key: string): Promise<Entry<Value, Missing> & Lock> {
    return new LockedEntry(this, await this.lock(ctx, [key]), key);
  }

  decode(stored: Uint8Array | undefined): Value | Missing {
    return stored ? this.codec.decode(stored) : this.missing();
  }

  async #readDistinct(ctx: Context, keys: string[]): Promise<Grant["values"]> {
    const { container } = this;
    // The host refuses a second lock of a container, and a lock without keys.
    if (keys.length > 0 && !ctx.run.locked.has(container)) {
      const lock = { keys: keys.map(encodeText) };
      const { entries } = await ctx.run.request({ container, lock }, { container, unlock: {} });
      return new Map(keys.map((key, index) => [key, entries[index]?.value]));
    }
    const stored: Grant["values"] = new Map();
    for (const key of keys) {
      const { entries } = await ctx.run.request({ container, read: encodeText(key) });
      stored.set(key, entries[0]?.value);
    }
    return stored;
  }

  #store(ctx: Context, key: string, value: Uint8Array | undefined): void {
    ctx.run.collect({ container: this.container, write: { key: encodeText(key), value } });
    const locked = ctx.run.locked.get(this.container);
    if (locked?.has(key)) locked.set(key, value);
  }
}

/** A lock that the host has granted, with the values of its keys. */
export class Grant implements Lock {
  #isHeld = true;

  constructor(
    readonly ctx: Context,
    private readonly container: number,
    readonly values = new Map<string, Uint8Array | undefined>(),
  ) {
    ctx.run.locked.set(container, values);
  }

  /** Returns the grant if the handler may use it now. */
  held(): this {
    this.ctx.run.checkTurn();
    if (!this.#isHeld) throw new MisuseError("an entry or mutex was used after its lock had been released");
    return this;
  }

  unlock(): void {
    if (this.#isHeld) this.ctx.run.unlock(this.container);
    this.#isHeld = false;
  }

  [Symbol.dispose](): void {
    this.unlock();
  }
}

export class LockedEntry<Value, Missing> implements Entry<Value, Missing>, Lock {
  constructor(
    private readonly access: Access<Value, Missing>,
    private readonly grant: Grant,
    private readonly key: string,
  ) {}

  get(): Value | Missing {
    return this.access.decode(this.grant.held().values.get(this.key));
  }

  set(value: Value): void {
    this.access.write(this.grant.held().ctx, this.key, value);
  }

  delete(): void {
    this.access.delete(this.grant.held().ctx, this.key);
  }

  notifyAll(): void {
    this.grant.held().ctx.run.collect({ container: this.access.container, notify: encodeText(this.key) });
  }

  async waitWhile(condition: (value: Value | Missing) => unknown, timeoutMs?: number): Promise<boolean> {
    const { ctx } = this.grant;
    const untilMs =
      timeoutMs === undefined ? undefined : BigInt(ctx.decided) + encodeDuration("the timeout", timeoutMs);
    const holds = condition(this.get());
    if (types.isPromise(holds)) throw new MisuseError("the condition of waitWhile must not be async");
    if (holds) await ctx.run.request({ container: this.access.container, wait: { untilMs } });
    return !holds;
  }

  unlock(): void {
    this.grant.unlock();
  }

  [Symbol.dispose](): void {
    this.unlock();
  }
}
