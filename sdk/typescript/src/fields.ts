// The fields of nested values.

import { typeName } from "./encoding.js";

export type Fields = Record<PropertyKey, unknown>;
export type Path = readonly PropertyKey[];

/** True for arrays, too. */
export function hasFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

export function isPlain(value: unknown): boolean {
  if (!hasFields(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** True only if `JSON.stringify` keeps all of the value, and runs no code of it. `maxDepth` stops at cycles. */
export function isSimpleJson(value: unknown, maxDepth = 32): boolean {
  if (typeof value === "string") return value.isWellFormed();
  if (!hasFields(value)) return value === null || typeof value === "boolean" || Number.isFinite(value);
  if (maxDepth === 0 || "toJSON" in value) return false;
  const keys = Reflect.ownKeys(value);
  const prototype: unknown = Object.getPrototypeOf(value);
  // `length` follows the indexes, so it shows both holes and further fields.
  const isBare = Array.isArray(value)
    ? prototype === Array.prototype && keys.pop() === "length" && keys.length === value.length
    : prototype === Object.prototype && typeName(value) === "Object";
  const isSimpleField = (key: PropertyKey) =>
    isSimpleJson(key) &&
    !Object.getOwnPropertyDescriptor(value, key)?.get &&
    isSimpleJson(value[key], maxDepth - 1);
  return isBare && keys.every(isSimpleField);
}

/** Ignores what objects inherit, such as `constructor`. */
export function fieldOf(value: unknown, key: PropertyKey): unknown {
  return hasFields(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}

/** A deep copy of arrays and plain objects, without their symbols. */
export function plainCopy(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(plainCopy);
  if (!isPlain(value)) return value;
  const copy: Fields = {};
  for (const key of Object.keys(value as Fields)) {
    // An assignment to `__proto__` would set the prototype.
    if (key in copy)
      Object.defineProperty(copy, key, { enumerable: true, writable: true, configurable: true });
    copy[key] = plainCopy((value as Fields)[key]);
  }
  return copy;
}

/** The value that `JSON.stringify` writes in place of this one. */
export function jsonFormOf(value: Fields): unknown {
  return typeof value.toJSON === "function" ? (value as { toJSON(): unknown }).toJSON() : value;
}

/** Such as `seats[2].row`. */
export function pathText(path: Path): string {
  const steps = path.map((step) => (typeof step === "number" ? `[${step}]` : `.${String(step)}`));
  return steps.join("").replace(/^\./, "");
}
