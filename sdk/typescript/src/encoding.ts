// Conversions to the types of the protocol. Each refuses a value that would change on its way, and does so
// inside the handler, where an exception costs one command.

/** The stored form of a container's values. A value never shares memory with its stored form. */
export interface Codec<Value> {
  encode(value: Value): Uint8Array;
  decode(stored: Uint8Array): Value;
}

export const bytesCodec: Codec<Uint8Array> = { encode: copyBytes, decode: copyBytes };

/** For tables: other languages cannot distinguish null from a missing value. */
export function withoutNull<Value>(codec: Codec<Value>): Codec<Value> {
  return {
    decode: (stored) => codec.decode(stored),
    encode(value) {
      if (value === null) throw new TypeError("a table cannot hold null; delete the key instead");
      return codec.encode(value);
    },
  };
}

export function checkText(text: unknown): string {
  if (typeof text !== "string") throw new TypeError(`expected a string, not ${typeName(text)}`);
  if (!text.isWellFormed()) throw new TypeError("a string with a lone surrogate has no form in UTF-8");
  return text;
}

export function encodeText(text: string): Uint8Array {
  return Buffer.from(checkText(text));
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function decodeText(bytes: Uint8Array): string {
  return utf8.decode(bytes);
}

export function copyBytes(bytes: unknown): Uint8Array {
  if (!(bytes instanceof Uint8Array)) throw new TypeError(`expected a Uint8Array, not ${typeName(bytes)}`);
  return Buffer.from(bytes);
}

export function checkInteger(
  name: string,
  value: number,
  { min = 0, max = Number.MAX_SAFE_INTEGER } = {},
): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new RangeError(`${name} must be an integer from ${min} to ${max}, not ${value}`);
}

export function encodeLimit(limit: number | undefined): number | undefined {
  return limit === undefined ? undefined : checkInteger("the limit", limit, { max: 2 ** 32 - 1 });
}

/** Rounds down, as the other SDKs do. */
export function encodeDuration(name: string, ms: number): bigint {
  if (Number.isFinite(ms) && ms >= 0 && ms <= Number.MAX_SAFE_INTEGER) return BigInt(Math.floor(ms));
  throw new RangeError(`${name} must be from 0 to 2^53 - 1 ms, not ${ms}`);
}

export function typeName(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}
