// Amounts, times and commands as people read and type them.

import { url } from "./api";

const SIZES = ["B", "KiB", "MiB", "GiB", "TiB"];

export const HAZARDS = {
  intruder: "an intruder",
  "bit-flips": "bit flips",
  machine: "the loss of a machine",
  zone: "the loss of a zone",
  region: "the loss of a region",
};

export const number = (value: number) =>
  value.toLocaleString(
    "en",
    Math.abs(value) < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 },
  );

export const counted = (count: number, noun: string) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

export const cores = (millicores: number) => counted(millicores / 1000, "core");

export const money = (amount: number, currency: string) =>
  amount.toLocaleString("en", { style: "currency", currency });

export function bytes(count: number): string {
  const step = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), SIZES.length - 1);
  return `${number(count / 1024 ** step)} ${SIZES[step] ?? ""}`;
}

/** For an input, which `readBytes` reads as the same count. */
export const exactBytes = (count: number) =>
  count % 2 ** 28 === 0 && count >= 2 ** 30
    ? `${count / 2 ** 30} GiB`
    : count % 1e6 === 0
      ? `${count / 1e6} MB`
      : `${count / 2 ** 20} MiB`;

/** The ledger writes exact counts into its texts, and their bytes are part of its state. */
export const withUnits = (text: string) =>
  text
    .replace(/\b(\d+) millicores/g, (_, count) => cores(Number(count)))
    .replace(/\b(\d{4,})( bytes|(?= of state))/g, (_, count) => bytes(Number(count)));

export function span(ms: number): string {
  if (ms < 1000) return `${number(ms)} ms`;
  if (ms < 10_000) return `${number(Math.round(ms / 100) / 10)} s`;
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

export const moment = (ms: number) =>
  new Date(ms).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "medium" });

export const distance = (ms: number, nowMs = Date.now()) =>
  ms > nowMs ? `in ${span(ms - nowMs)}` : `${span(nowMs - ms)} ago`;

export const clock = (ms: number) => new Date(ms).toLocaleTimeString("en-GB", { timeStyle: "short" });

export const capitalised = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

export const sentence = (text: string) => capitalised(text) + (/[.?]$/.test(text) ? "" : ".");

/** What follows the name of a replica in this state. */
export const condition = (state: string) => (state === "disk stalled" ? "has a stalled disk" : `is ${state}`);

export const listed = (items: string[], type?: Intl.ListFormatType) =>
  new Intl.ListFormat("en-GB", { type }).format(items);

/** A number with a point or a comma. A comma before three digits could be either, and is refused. */
export function readNumber(text: string, what: string): number {
  if (!/^\d+([.,]\d+)?$/.test(text.trim()) || /[1-9]\d*,\d{3}$/.test(text.trim())) {
    throw new Error(`${what} is a number such as 2 or 0.5`);
  }
  return Number(text.replace(",", "."));
}

/** A size such as `1,5 GB` or `512mib`, in bytes. */
export function readBytes(text: string, what: string): number {
  const [, amount, prefix, binary] = /^\s*([\d.,]+)\s*([kmgt])(i?)b?\s*$/i.exec(text) ?? [];
  if (!amount || !prefix) throw new Error(`${what} is a size such as 512 MiB or 2 GB`);
  return Math.round(
    readNumber(amount, what) * (binary ? 1024 : 1000) ** ("kmgt".indexOf(prefix.toLowerCase()) + 1),
  );
}

/** The words of a line, where quotes join several. */
export const readWords = (line: string) =>
  (line.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map((word) => word.replace(/"([^"]*)"|'([^']*)'/g, "$1$2"));

/** A line for a shell, in which each word stays one word and nothing is expanded. */
export const shell = (words: string[]) =>
  words
    .map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`))
    .join(" ");

export const command = (words: string[], isLocal: boolean) =>
  shell(["smrcloud", ...words, ...(isLocal ? [] : ["--at", url()])]);
