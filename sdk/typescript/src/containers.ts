// The containers without keys.

import { Access } from "./access.js";
import type { Context } from "./context.js";
import { bytesCodec, checkInteger, type Codec } from "./encoding.js";
import { OutOfRange } from "./errors.js";
import type { Condition, Entry, Lock } from "./lock.js";

const ONLY_KEY = "";
/** The doubles that fit into a signed integer of 64 bits. */
const AMOUNTS = { min: -(2 ** 63), max: 2 ** 63 - 1024 };

/** One JSON value. */
export class Cell<Value> {
  readonly #access: Access<Value, Value>;

  /** @internal */
  constructor(container: number, codec: Codec<Value>, first: Value) {
    const stored = codec.encode(first);
    this.#access = new Access(container, codec, () => codec.decode(stored));
  }

  get(ctx: Context): Promise<Value> {
    return this.#access.read(ctx, ONLY_KEY);
  }

  set(ctx: Context, value: Value): void {
    this.#access.write(ctx, ONLY_KEY, value);
  }

  lock(ctx: Context): Promise<Entry<Value, Value> & Lock> {
    return this.#access.lockEntry(ctx, ONLY_KEY);
  }
}

/** An integer from 0 to `Number.MAX_SAFE_INTEGER`, at first 0. */
export class Counter {
  readonly #container: number;

  /** @internal */
  constructor(container: number) {
    this.#container = container;
  }

  /** Adds the amount, which may be negative. Resolves to the new number, or rejects with `OutOfRange`. */
  async add(ctx: Context, amount: number): Promise<number> {
    checkInteger("the amount", amount, AMOUNTS);
    const { count } = await ctx.run.request({ container: this.#container, count: BigInt(amount) });
    if (count === undefined)
      throw new OutOfRange(`adding ${amount} would take a counter out of 0 to 2^53 - 1`);
    return Number(count);
  }

  get(ctx: Context): Promise<number> {
    return this.add(ctx, 0);
  }
}

/**
 * Gives out the numbers from 1 on, each at most once. Unlike with a counter, commands do not wait for each
 * other, and a number stays used if its command is refused, fails or starts again.
 */
export class Sequence {
  readonly #counter: Counter;

  /** @internal */
  constructor(container: number) {
    this.#counter = new Counter(container);
  }

  /** Draws a number. It counts as a write. */
  next(ctx: Context): Promise<number> {
    return this.#counter.add(ctx, 1);
  }
}

/** Events for subscribers and workers outside the service. */
export class Stream<Value> {
  readonly #container: number;
  readonly #codec: Codec<Value>;

  /** @internal */
  constructor(container: number, codec: Codec<Value>) {
    this.#container = container;
    this.#codec = codec;
  }

  /** Appends an event when the command commits. If the stream is full then, the command is refused. */
  append(ctx: Context, value: Value): void {
    ctx.run.collect({ container: this.#container, append: this.#codec.encode(value) });
  }
}

/** A lock without a value, for state that the process keeps itself. */
export class Mutex {
  readonly #access: Access<Uint8Array, undefined>;

  /** @internal */
  constructor(container: number) {
    this.#access = new Access(container, bytesCodec, () => undefined);
  }

  lock(ctx: Context): Promise<Condition<unknown> & Lock> {
    return this.#access.lockEntry(ctx, ONLY_KEY);
  }
}
