// Stored fields that a schema strips stay with the object that was read, each as JSON text under a symbol.
// `{ ...row }` and `Object.assign` copy these properties. JSON and `Object.keys` ignore them.

import { type Difference, differences } from "./differences.js";
import { typeName } from "./encoding.js";
import { fieldOf, type Fields, hasFields, isPlain, jsonFormOf } from "./fields.js";
import { readValue, writeValue } from "./json.js";

/** Each name has its own symbol, so that `{ ...row, ...address }` keeps the fields of both. */
const PREFIX = "smrcloud.unknown.";

/** `read`, in which each object carries the fields that only its counterpart in `stored` has. */
export function attachUnknown(read: unknown, stored: unknown): unknown {
  if (read === stored || !hasFields(read)) return read;
  if (Array.isArray(read) && Array.isArray(stored)) return attachToItems(read, stored);
  if (!isPlain(stored) || typeName(read) !== "Object") return read;

  const known = isPlain(read) ? read : { ...read, ...(jsonFormOf(read) as object) };
  const changes: [PropertyKey, unknown][] = [];
  for (const [key, value] of Object.entries(stored as Fields)) {
    const field = fieldOf(read, key);
    const attached = attachUnknown(field, value);
    if (attached !== field) changes.push([key, attached]);
    if (!Object.hasOwn(known, key)) changes.push([Symbol.for(PREFIX + key), writeValue(value)]);
  }
  if (changes.length === 0) return read;
  // A plain object may be frozen, or a constant of the schema. A copy of an instance would lack private fields.
  if (isPlain(read)) return frozenLike(read, { ...read, ...Object.fromEntries(changes) });
  for (const [key, value] of changes) Reflect.set(read, key, value);
  return read;
}

/** The fields that this object carries, except those that the handler has set itself. */
export function unknownOf(value: unknown): [name: string, value: unknown][] {
  if (!hasFields(value)) return [];
  return symbolsOf(value).flatMap<[string, unknown]>((symbol) => {
    const name = String(symbol.description).slice(PREFIX.length);
    return Object.hasOwn(value, name) ? [] : [[name, readValue(value[symbol] as string)]];
  });
}

/** Left alone, `structuredClone` drops symbols. Its copy stands for the value that was read. */
export function keepUnknownInClones(): void {
  const clone = structuredClone;
  globalThis.structuredClone = (value, options) => {
    const copy = clone(value, options);
    const pairs = new Map<unknown, unknown>([[copy, value]]);
    for (const [to, from] of pairs) {
      if (!hasFields(to) || !hasFields(from) || ArrayBuffer.isView(to)) continue;
      for (const symbol of symbolsOf(from)) to[symbol] = from[symbol];
      for (const [key, part] of Object.entries(to)) if (hasFields(part)) pairs.set(part, from[key]);
    }
    return copy;
  };
}

function symbolsOf(value: Fields): symbol[] {
  return Object.getOwnPropertySymbols(value).filter(({ description }) => description?.startsWith(PREFIX));
}

function attachToItems(read: unknown[], stored: unknown[]): unknown[] {
  if (!read.some(hasFields)) return read;
  const items = sourcesOf(read, stored).map((source, index) => attachUnknown(read[index], source));
  return items.every((item, index) => item === read[index]) ? read : frozenLike(read, items);
}

/** The stored item of each read one. A schema may sort or filter an array, or change its items in place. */
function sourcesOf(read: unknown[], stored: unknown[]): unknown[] {
  const unused = stored.filter(hasFields).reverse();
  const sources: unknown[] = [];
  for (const item of read) {
    const index = hasFields(item) ? unused.findLastIndex((candidate) => isSource(candidate, item)) : -1;
    if (index < 0 && hasFields(item) && read.length === stored.length) return stored;
    sources.push(index < 0 ? undefined : unused.splice(index, 1)[0]);
  }
  return sources;
}

function isSource(candidate: Fields, item: Fields): boolean {
  return differences(candidate, item).every(mayBeConverted);
}

/** Fields that the schema has added, stripped or converted in an unknown way say nothing. */
function mayBeConverted({ given, read }: Difference): boolean {
  if (read instanceof Uint8Array) return true;
  if (typeof given === typeof read) return false;
  if (read === null) return !given;
  if (typeof given !== "string" && typeof given !== "number") return true;
  const coerced =
    read instanceof Date ? new Date(given).getTime() : typeof read === "number" ? Number(given) : NaN;
  return Number.isNaN(coerced) || coerced === Number(read);
}

function frozenLike<Value>(original: unknown, copy: Value): Value {
  return Object.isFrozen(original) ? Object.freeze(copy) : copy;
}
