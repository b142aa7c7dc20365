// Values as JSON. A value that would change on its way is refused.

import { checkText, type Codec, decodeText, typeName } from "./encoding.js";
import { type Fields, hasFields, isSimpleJson, pathText } from "./fields.js";
import { ExactNumber, fitsNumber, parseExactly } from "./number.js";

export interface JsonOptions {
  /** Values may contain `ExactNumber` and `bigint`, and each number is read as an `ExactNumber`. */
  exactNumbers?: boolean;
}

export interface JsonCodec<Value> extends Codec<Value> {
  encode(value: Value, arrange?: Arrange): Uint8Array;
}

/** Gives what is written for one part of a value. `form` is the part after its `toJSON`. */
type Arrange = (form: unknown, original: unknown) => unknown;

export function jsonCodec<Value>({ exactNumbers = false }: JsonOptions = {}): JsonCodec<Value> {
  const [write, read] = exactNumbers ? [stringifyExactly, parseExactly] : [stringify, parse];
  return {
    encode(value, arrange = (form) => form) {
      if (value === undefined) throw notJson("undefined");
      return Buffer.from(write(value, arrange));
    },
    decode: (stored) => read(decodeText(stored)) as Value,
  };
}

/** Keys are sorted, so that all languages write the same words. */
export function writeValue(value: unknown): string {
  if (value === undefined) throw notJson("undefined");
  return stringifyExactly(value, sortKeys);
}

/** As `writeValue`, but the keys may stay unsorted, since the host sorts those of a result. */
export function writeResult(value: unknown): string {
  return isSimpleJson(value) ? JSON.stringify(value) : writeValue(value);
}

/** A number is an `ExactNumber` only if a `number` would round it. */
export function readValue(json: string): unknown {
  if (allNumbersFit(json)) return JSON.parse(json);
  return parseExactly(json, (text) => (fitsNumber(text) ? Number(text) : new ExactNumber(text)));
}

const ADVICE = "declare the table or cell with { exactNumbers: true }";
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** A `number` holds each shorter number that has no exponent. */
const LONG_NUMBER = /[\d.]{16}|\d[eE]/;
const JSON_TYPES = new Set(["Null", "Boolean", "Number", "String", "Array", "Object", "Date"]);

function stringify(root: unknown, arrange: Arrange): string {
  return stringifyWith(root, (parent, key, converted) => {
    const value = parent[key];
    if (isExact(value)) throw new TypeError(`to store a bigint or an ExactNumber, ${ADVICE}`);
    return arrange(checkJson(parent, key, converted), value);
  });
}

/** Adds the name of the field to an error of `replace`. */
function stringifyWith(root: unknown, replace: (parent: Fields, key: string, converted: unknown) => unknown) {
  const open: { value: unknown; step: PropertyKey }[] = [];
  return JSON.stringify(root, function (this: Fields, key, converted: unknown) {
    while (open.length > 0 && open.at(-1)?.value !== this) open.pop();
    const step = Array.isArray(this) ? Number(key) : key;
    try {
      const value = replace(this, key, converted);
      if (hasFields(value)) open.push({ value, step });
      return value;
    } catch (cause) {
      if (open.length === 0 || !(cause instanceof TypeError)) throw cause;
      const field = pathText([...open.slice(1).map((each) => each.step), step]).toWellFormed();
      throw new TypeError(`field \`${field}\`: ${cause.message}`, { cause });
    }
  });
}

function parse(json: string): unknown {
  if (allNumbersFit(json)) return JSON.parse(json);
  throw new RangeError(`a stored number has more digits than a JavaScript number holds; ${ADVICE}`);
}

/** This scan takes half the time of a reviver, which `JSON.parse` calls for each value. */
function allNumbersFit(json: string): boolean {
  for (const [token] of LONG_NUMBER.test(json) ? json.matchAll(STRING_OR_NUMBER) : []) {
    if (!token.startsWith('"') && !fitsNumber(token)) return false;
  }
  return true;
}

function stringifyExactly(root: unknown, arrange: Arrange): string {
  return stringifyWith(root, (parent, key, converted) => {
    const original = parent[checkText(key)];
    const value = isExact(original) ? original : checkJson(parent, key, converted);
    if (isExact(value) || value instanceof Number) return JSON.rawJSON(String(value));
    return typeof value === "number" ? value : arrange(value, original);
  });
}

function sortKeys(value: unknown): unknown {
  if (typeName(value) !== "Object") return value;
  return Object.fromEntries(Object.entries(value as object).sort(([a], [b]) => (a < b ? -1 : 1)));
}

function isExact(value: unknown): value is ExactNumber | bigint {
  return value instanceof ExactNumber || typeof value === "bigint";
}

/** Left alone, JSON.stringify writes `null` for NaN and an invalid Date, and `{}` for a Map or a Promise. */
function checkJson(parent: Record<string, unknown>, key: string, converted: unknown): unknown {
  const value = parent[checkText(key)];
  if (value === undefined && !Array.isArray(parent)) return undefined;
  if (value instanceof Uint8Array) return { base64: value.toBase64() };
  if (!JSON_TYPES.has(typeName(value))) throw notJson(typeName(value));
  if (JSON.isRawJSON(converted)) throw notJson("raw JSON");
  if (converted === null && value instanceof Date) throw notJson("an invalid Date");
  if (typeof converted === "number" && !Number.isFinite(converted)) throw notJson(String(converted));
  return typeof converted === "string" ? checkText(converted) : converted;
}

function notJson(what: string): TypeError {
  return new TypeError(`${what} cannot be stored as JSON`);
}
