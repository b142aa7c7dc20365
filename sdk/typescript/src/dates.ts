// In JSON, a date is text as in RFC 3339. Only a schema knows which texts are dates. Standard Schema does not
// show the parts of a schema, so its issues say where it expects them.

import { fieldOf, type Fields, type Path } from "./fields.js";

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

/** Replaces the texts in `holder.value` at which the issues ask for dates. False if there is none. */
export function reviveDates(holder: { value: unknown }, issues: readonly Issue[]): boolean {
  const found = issues.flatMap((issue) => datesFor(issue, holder, ["value"]));
  for (const { parent, key, date } of found) parent[key] = date;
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
  date: Date;
}

function datesFor(issue: DetailedIssue, root: unknown, base: Path): Found[] {
  const path = [...base, ...pathOf(issue)];
  if (Array.isArray(issue.errors) && issue.errors.every(Array.isArray)) {
    const options = (issue.errors as Issue[][]).map((all) => all.map((each) => datesFor(each, root, path)));
    return options.find((option) => option.every((found) => found.length > 0))?.flat() ?? [];
  }
  const key = path.pop() ?? "";
  const parent = path.reduce(fieldOf, root);
  // For `Date | null`, ArkType expects "an object or null".
  const mayBeDate = expectsDate(issue) || issue.expected === "an object or null";
  const date = mayBeDate && parseDate(fieldOf(parent, key));
  return date ? [{ parent: parent as Fields, key, date }] : [];
}

function parseDate(value: unknown): Date | undefined {
  const [text = "", day = "", dayOfMonth] = (typeof value === "string" ? DATE.exec(value) : null) ?? [];
  const date = new Date(text);
  // `Date` reads 30 February as a day in March.
  return !Number.isNaN(date.getTime()) && new Date(day).getUTCDate() === Number(dayOfMonth)
    ? date
    : undefined;
}
