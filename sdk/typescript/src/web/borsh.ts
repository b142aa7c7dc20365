// The parts of Borsh (borsh.io) that envelopes and their answers use, and the tagged digest over them.

import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";

import { textOf } from "../answer.js";
import { readU32, sha256 } from "../block.js";
import { CallError } from "./errors.js";

export { concatBytes as concat, utf8ToBytes as utf8 };

/** Reads untrusted bytes. Each method throws `unproven` if they have another form. */
export class Reader {
  #rest: Uint8Array;

  private constructor(bytes: Uint8Array) {
    this.#rest = bytes;
  }

  /** The bytes must end with the value. */
  static all<Value>(bytes: Uint8Array, read: (from: Reader) => Value): Value {
    const from = new Reader(bytes);
    const value = read(from);
    if (from.#rest.length > 0) throw malformed();
    return value;
  }

  fixed(length: number): Uint8Array {
    if (length > this.#rest.length) throw malformed();
    const taken = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return taken;
  }

  u64(): bigint {
    const { buffer, byteOffset } = this.fixed(8);
    return new DataView(buffer, byteOffset).getBigUint64(0, true);
  }

  sized(): Uint8Array {
    return this.fixed(readU32(this.fixed(4), 0));
  }

  text(): string {
    return textOf(this.sized());
  }

  variant<Value>(byTag: Record<number, () => Value>): Value {
    const read = byTag[this.fixed(1)[0] ?? -1];
    if (!read) throw malformed();
    return read();
  }

  option<Value>(read: () => Value): Value | undefined {
    return this.variant({ 0: () => undefined, 1: read });
  }

  list<Value>(read: () => Value): Value[] {
    const values = [];
    for (let left = readU32(this.fixed(4), 0); left > 0; left--) values.push(read());
    return values;
  }

  /** A value with its encoding, for digests. */
  spanned<Value>(read: () => Value): [Value, Uint8Array] {
    const before = this.#rest;
    return [read(), before.subarray(0, before.length - this.#rest.length)];
  }
}

export function u64(number: number | bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(number), true);
  return bytes;
}

export function sized(bytes: Uint8Array): Uint8Array {
  return concatBytes(u64(bytes.length).subarray(0, 4), bytes);
}

export function variant(tag: number, ...fields: Uint8Array[]): Uint8Array {
  return concatBytes(Uint8Array.of(tag), ...fields);
}

export function option(value: Uint8Array | undefined): Uint8Array {
  return value ? variant(1, value) : variant(0);
}

/** `Digest::of` of the crate `smr-crypto`. */
export function digest(tag: string, ...parts: Uint8Array[]): Uint8Array {
  return sha256(...[utf8ToBytes(tag), ...parts].flatMap((part) => [u64(part.length), part]));
}

export function random(length: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(length));
}

function malformed(): CallError {
  return new CallError("unproven", "the gateway has sent bytes that are no answer of a service");
}
