// Compares a value that is written with the value that a later read would give.

import { typeName } from "./encoding.js";
import { fieldOf, type Fields, hasFields, isPlain, jsonFormOf, type Path } from "./fields.js";
import { ExactNumber, fitsNumber } from "./number.js";

export interface Difference {
  path: Path;
  /** Undefined if the schema adds the field, as a default. */
  given: unknown;
  read: unknown;
}

/** A field that is `undefined`, not enumerable or named by a symbol counts as absent. */
export function differences(given: unknown, read: unknown): Difference[] {
  const found: Difference[] = [];
  const path: PropertyKey[] = [];
  // An instance with `toJSON` may refer to its parent.
  const parents: unknown[] = [];

  function compare(given: unknown, read: unknown): void {
    if (given === read || isSameNumber(given, read) || parents.includes(given)) return;
    if (given instanceof Uint8Array && read instanceof Uint8Array && Buffer.compare(given, read) === 0)
      return;
    if (!hasFields(given) || !hasFields(read) || !isSameKind(given, read)) {
      found.push({ path: [...path], given, read });
      return;
    }
    const keys = Object.keys(given);
    for (const key of Object.keys(read)) if (!Object.hasOwn(given, key)) keys.push(key);
    parents.push(given);
    for (const key of keys) {
      path.push(Array.isArray(given) && /^\d+$/.test(key) ? Number(key) : key);
      compare(fieldOf(given, key), fieldOf(read, key));
      path.pop();
    }
    parents.pop();
  }

  compare(given, read);
  return found;
}

/** Cause and cure. It has no values, since they may be secret and the text goes to the log. */
export function explain({ given, read }: Difference): string {
  if (read === undefined) return "would be missing when it is read; add it to the schema, or leave it out";
  const [before, after] = [className(given), className(read)];
  if (before === after) return "would be changed by the schema when it is read; write the changed value";
  const needed =
    given instanceof Date ? "z.date()" : given instanceof Uint8Array && "z.instanceof(Uint8Array)";
  const cure = needed ? `declare it in a schema, as ${needed}` : "convert it, or change the schema";
  return `is of type ${before}, and would be read as ${after}; ${cure}`;
}

function isSameKind(given: Fields, read: Fields): boolean {
  if (isPlain(given)) return typeName(read) === "Object";
  if (given instanceof Date) return read instanceof Date && given.getTime() === read.getTime();
  if (given instanceof Uint8Array) return false;
  if (Array.isArray(given)) return Array.isArray(read) && given.length === read.length;
  if (Object.getPrototypeOf(given) !== Object.getPrototypeOf(read)) return false;
  // Private fields show only through `toJSON`.
  const form = jsonFormOf(given);
  return form === given || differences(form, jsonFormOf(read)).length === 0;
}

/** With `exactNumbers`, a number keeps its value but not its type. */
function isSameNumber(given: unknown, read: unknown): boolean {
  const text = numberText(given);
  return text !== undefined && text === numberText(read);
}

function numberText(value: unknown): string | undefined {
  if (typeof value !== "number" && typeof value !== "bigint" && !(value instanceof ExactNumber))
    return undefined;
  const text = String(value);
  return fitsNumber(text) ? String(Number(text)) : text;
}

function className(value: unknown): string {
  return hasFields(value) && typeof value.constructor === "function"
    ? value.constructor.name
    : typeName(value);
}
