// Pages of events, as crates/replication/wire/src/stream.rs defines them. Each cursor has a digest of all earlier events.

import { startsWith } from "../answer.js";
import { concat, digest, Reader, sized, u64, utf8, variant } from "./borsh.js";
import { CallError } from "./errors.js";
import { errorOf, refusalOfTheHost } from "./outcomes.js";
import { MARK } from "./wire.js";

const STREAM = concat(MARK, utf8("/stream "));

export interface Cursor {
  number: bigint;
  slot: bigint;
  digest: Uint8Array;
}

export type Start = "oldest" | "newest" | Cursor;

export interface Entry {
  /** The position after it. */
  cursor: Cursor;
  timeMs: number;
  json: string | undefined;
}

export interface Page {
  after: Cursor;
  entries: Entry[];
  /** The number of the stream's last event. */
  last: bigint;
}

export function readCommand(stream: string, start: Start): Uint8Array {
  const position =
    typeof start === "string"
      ? variant({ oldest: 0, newest: 1 }[start])
      : variant(2, u64(start.number), u64(start.slot), start.digest);
  return concat(beginningOfReads(stream), position);
}

/** Whether the host answers this command itself, from this stream. An application could echo any page. */
export function isReadOf(stream: string, command: Uint8Array): boolean {
  const beginning = beginningOfReads(stream);
  const start = command.subarray(beginning.length);
  return startsWith(command, beginning) && start.length === [1, 1, 1 + 8 + 8 + 32][start[0] ?? -1];
}

/** The answer to a read: a page, or the reason why there is none. */
export function pageIn(answer: Uint8Array): Page | CallError {
  const missing = () => errorOf("outdated", "the program exposes no stream of this name");
  if (!startsWith(answer, STREAM)) return missing();
  return Reader.all(answer.subarray(STREAM.length), (from) => {
    const refusals = {
      0: missing,
      1: () =>
        new CallError("trimmed", `the stream has kept only the events from number ${String(from.u64())} on`),
      2: () =>
        new CallError(
          "diverged",
          "the cursor belongs to another stream, or to a history that a restore has lost",
        ),
      5: () => {
        const reason = from.text();
        return refusalOfTheHost(reason) ?? new CallError("invalid", reason);
      },
    };
    return from.variant<Page | CallError>({ 1: () => readPage(from), 5: () => from.variant(refusals) });
  });
}

/** The entries that are new at `cursor`. Gives `undefined` for a page after a gap, or of another history. */
export function entriesAfter(cursor: Cursor, { after, entries }: Page): Entry[] | undefined {
  const known = Number(cursor.number - after.number);
  if (known > entries.length) return [];
  const joint = known === 0 ? after : entries[known - 1]?.cursor;
  return joint && cursorText(joint) === cursorText(cursor) ? entries.slice(known) : undefined;
}

export function cursorText({ number, slot, digest }: Cursor): string {
  return [number, slot, digest.toHex()].join("-");
}

export function parseStart(typed: string): Start {
  const text = typed.trim().toLowerCase();
  if (text === "oldest" || text === "newest") return text;
  const [, number, slot, digest] = /^(\d{1,19})-(\d{1,19})-([0-9a-f]{64})$/.exec(text) ?? [];
  if (!number || !slot || !digest)
    throw new TypeError('`from` is "oldest", "newest", or the cursor of an event');
  return { number: BigInt(number), slot: BigInt(slot), digest: Uint8Array.fromHex(digest) };
}

function beginningOfReads(stream: string): Uint8Array {
  return concat(STREAM, sized(utf8(stream)), variant(0));
}

function readPage(from: Reader): Page {
  const after: Cursor = { number: from.u64(), slot: from.u64(), digest: from.fixed(32) };
  let cursor = after;
  const entries = from.list(() => {
    const [{ slot, ...entry }, record] = from.spanned(() => ({
      slot: from.u64(),
      timeMs: Number(from.u64()),
      json: from.option(() => from.text()),
    }));
    cursor = {
      number: cursor.number + 1n,
      slot,
      digest: digest("SMRCLOUD-EVENT-V1", concat(cursor.digest, record)),
    };
    return { cursor, ...entry };
  });
  return { after, entries, last: from.u64() };
}
