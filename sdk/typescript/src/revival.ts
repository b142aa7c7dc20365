// In JSON, a date is text as in RFC 3339, and bytes are {"base64": "..."}. Only a schema knows which values are
// dates or bytes. Standard Schema does not show the parts of a schema, so its issues say where it expects them.

import { fieldOf, type Fields, hasFields, type Path } from "./fields.js";

export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** Zod, Valibot and ArkType name the type in `expected`. Zod has `errors` for each option of a union. */
interface DetailedIssue extends Issue {
  readonly expected?: unknown;
  readonly errors?: unknown;
}

/** A time needs its offset, since replica and client may be in different zones. */
const DATE = /^((?:\d{4}|[+-]\d{6})-\d\d-(\d\d))(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d))?$/i;

/** Replaces the parts of `holder.value` at which the issues ask for dates or bytes. False if there is none. */
export function revive(holder: { value: unknown }, issues: readonly Issue[]): boolean {
  const found = issues.flatMap((issue) => revivalsFor(issue, holder, ["value"]));
  for (const { parent, key, value } of found) parent[key] = value;
  return found.length > 0;
}

export function expectsDate({ expected }: DetailedIssue): boolean {
  return typeof expected === "string" && /^date$|\bDate\b/.test(expected);
}

export function pathOf({ path = [] }: Issue): Path {
  return Array.from(path, (step) => (typeof step === "object" ? step.key : step));
}

interface Found {
  parent: Fields;
  key: PropertyKey;
  value: Date | Uint8Array;
}

function revivalsFor(issue: DetailedIssue, root: unknown, base: Path): Found[] {
  const path = [...base, ...pathOf(issue)];
  if (Array.isArray(issue.errors) && issue.errors.every(Array.isArray)) {
    const options = (issue.errors as Issue[][]).map((all) =>
      all.map((each) => revivalsFor(each, root, path)),
    );
    return options.find((option) => option.every((found) => found.length > 0))?.flat() ?? [];
  }
  const key = path.pop() ?? "";
  const parent = path.reduce(fieldOf, root);
  // For `Date | null`, ArkType expects "an object or null".
  const mayBeDate = expectsDate(issue) || issue.expected === "an object or null";
  const given = fieldOf(parent, key);
  const value = (mayBeDate ? parseDate(given) : undefined) ?? parseBytes(given, issue);
  return value ? [{ parent: parent as Fields, key, value }] : [];
}

/** Text counts as its UTF-8, since the words of a command are text. */
function parseBytes(value: unknown, { expected }: DetailedIssue): Uint8Array | undefined {
  if (typeof value === "string")
    return typeof expected === "string" && /Uint8Array|Buffer/.test(expected)
      ? Buffer.from(value)
      : undefined;
  const text = hasFields(value) && Object.keys(value).length === 1 && fieldOf(value, "base64");
  if (typeof text !== "string") return undefined;
  const bytes = Buffer.from(text, "base64");
  // `Buffer` skips the characters that are not Base64.
  return bytes.toBase64() === text ? bytes : undefined;
}

function parseDate(value: unknown): Date | undefined {
  const [text = "", day = "", dayOfMonth] = (typeof value === "string" ? DATE.exec(value) : null) ?? [];
  const date = new Date(text);
  // `Date` reads 30 February as a day in March.
  return !Number.isNaN(date.getTime()) && new Date(day).getUTCDate() === Number(dayOfMonth)
    ? date
    : undefined;
}
