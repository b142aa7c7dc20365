// The fields of nested values.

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

/** Ignores what objects inherit, such as `constructor`. */
export function fieldOf(value: unknown, key: PropertyKey): unknown {
  return hasFields(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}

/** A deep copy of arrays and plain objects, without their symbols. */
export function plainCopy(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(plainCopy);
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value as Fields).map(([key, each]) => [key, plainCopy(each)]));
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
