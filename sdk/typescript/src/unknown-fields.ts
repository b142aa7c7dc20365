// Stored fields that a schema strips stay with the object that was read, as JSON text under a symbol.
// `{ ...row }` and `Object.assign` copy that property. JSON and `Object.keys` ignore it.

import { differences } from "./differences.js";
import { typeName } from "./encoding.js";
import { fieldOf, type Fields, hasFields, isPlain, jsonFormOf } from "./fields.js";
import { readValue, writeValue } from "./json.js";

const UNKNOWN = Symbol("unknown fields");

/** `read`, in which each object carries the fields that only its counterpart in `stored` has. */
export function attachUnknown(read: unknown, stored: unknown): unknown {
  if (read === stored || !hasFields(read)) return read;
  if (Array.isArray(read) && Array.isArray(stored)) return attachToItems(read, stored);
  if (!isPlain(stored) || typeName(read) !== "Object") return read;

  const known = isPlain(read) ? read : { ...read, ...(jsonFormOf(read) as object) };
  const changes: [PropertyKey, unknown][] = [];
  const unknown: [string, unknown][] = [];
  for (const [key, value] of Object.entries(stored as Fields)) {
    const field = fieldOf(read, key);
    const attached = attachUnknown(field, value);
    if (attached !== field) changes.push([key, attached]);
    if (!Object.hasOwn(known, key)) unknown.push([key, value]);
  }
  if (unknown.length > 0) changes.push([UNKNOWN, writeValue(Object.fromEntries(unknown))]);
  if (changes.length === 0) return read;
  // A plain object may be frozen, or a constant of the schema. A copy of an instance would lack private fields.
  if (isPlain(read)) return frozenLike(read, { ...read, ...Object.fromEntries(changes) });
  for (const [key, value] of changes) Reflect.set(read, key, value);
  return read;
}

/** The fields that this object carries, except those that the handler has set itself. */
export function unknownOf(value: unknown): [name: string, value: unknown][] {
  if (!hasFields(value) || typeof value[UNKNOWN] !== "string") return [];
  return Object.entries(readValue(value[UNKNOWN]) as Fields).filter(([name]) => !Object.hasOwn(value, name));
}

/** A copy for a schema that looks at symbols, as `z.record` does. */
export function withoutUnknown(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutUnknown);
  if (!isPlain(value)) return value;
  return Object.fromEntries(
    Object.entries(value as Fields).map(([key, each]) => [key, withoutUnknown(each)]),
  );
}

/** Left alone, `structuredClone` drops symbols. Its copy stands for the value that was read. */
export function keepUnknownInClones(): void {
  const clone = structuredClone;
  globalThis.structuredClone = (value, options) => {
    const copy = clone(value, options);
    const pairs = new Map<unknown, unknown>([[copy, value]]);
    for (const [to, from] of pairs) {
      if (!hasFields(to) || !hasFields(from) || ArrayBuffer.isView(to)) continue;
      if (UNKNOWN in from) to[UNKNOWN] = from[UNKNOWN];
      for (const [key, part] of Object.entries(to)) if (hasFields(part)) pairs.set(part, from[key]);
    }
    return copy;
  };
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

/** Fields that the schema has added, stripped or converted to another type say nothing. */
function isSource(candidate: Fields, item: Fields): boolean {
  return differences(candidate, item).every(({ given, read }) => typeof given !== typeof read);
}

function frozenLike<Value>(original: unknown, copy: Value): Value {
  return Object.isFrozen(original) ? Object.freeze(copy) : copy;
}
