// Follows a stream. A connection begins with the answer to the subscriber's own read, and continues with
// reads of the gateway, which all its subscribers share.
//
// A shared read may be old, or never come. So it only adds events that continue the cursor's digest. All else
// is decided by the next own read, which also proves that a silence was real.

import { readValue } from "../json.js";
import { Reader } from "./borsh.js";
import { CallError } from "./errors.js";
import type { Exchange, Party, Question } from "./exchange.js";
import {
  type Cursor,
  cursorText,
  entriesAfter,
  type Entry,
  isReadOf,
  type Page,
  pageIn,
  parseStart,
  readCommand,
  type Start,
} from "./pages.js";
import { backoffMs, Deadline, type Limits, pause } from "./time.js";
import { content, readBound, readCall } from "./wire.js";

/** The longest time between two own reads. */
const CONNECTION_MS = 60_000;

export interface FollowOptions extends Limits {
  /** `"newest"` (the default), `"oldest"`, or the cursor of an event. */
  from?: string | undefined;
  /** Gets an error after each `deadlineMs` without a connection, and `undefined` when there is one again. */
  onOutage?: ((error: CallError | undefined) => void) | undefined;
}

/** A gap stands for an event on whose value the replicas have differed. */
export type StreamEvent<Value> = { number: number; cursor: string; time: Date } & (
  { gap: false; value: Value } | { gap: true }
);

/** Gives proven events in order, each once. Leaving a `for await` loop closes it. */
export interface Subscription<Value> extends AsyncIterable<StreamEvent<Value>> {
  /** The position after the last event that it has given, or at which it began. */
  readonly cursor: string;
  /** Ends the iteration, also while it waits. */
  close(): void;
}

interface Source extends FollowOptions {
  exchange: Exchange;
  party: Party;
  stream: string;
  signal: AbortSignal;
}

interface Connection {
  own: Page;
  /** The slot of that read. */
  slot: bigint;
  shared: AsyncIterator<Uint8Array, void> | undefined;
  close(): void;
}

/** @internal */
export async function subscribe<Value>(given: Source): Promise<Subscription<Value>> {
  const closing = new AbortController();
  const source = { ...given, signal: AbortSignal.any([given.signal, closing.signal]) };
  const first = await connect(source, parseStart(source.from ?? "newest"));
  let cursor = first.own.after;

  async function* follow(): AsyncGenerator<StreamEvent<Value>, void> {
    for (
      let connection: Connection | undefined = first;
      connection;
      connection = await reconnect(source, cursor)
    ) {
      for await (const page of pagesOf(source, connection)) {
        const entries = entriesAfter(cursor, page);
        if (!entries) break;
        for (const entry of entries) {
          if (source.signal.aborted) return;
          cursor = entry.cursor;
          yield eventOf<Value>(entry);
        }
      }
      if (cursor.number >= connection.own.last) await pause(backoffMs(2), source.signal);
    }
  }

  const events = follow();
  return {
    get cursor() {
      return cursorText(cursor);
    },
    close: () => closing.abort(),
    [Symbol.asyncIterator]: () => events,
  };
}

async function connect(
  { exchange, party, stream, deadlineMs, signal }: Source,
  start: Start,
): Promise<Connection> {
  const closing = new AbortController();
  const deadline = new Deadline({ deadlineMs, signal: AbortSignal.any([signal, closing.signal]) });
  let shared: Connection["shared"];
  let slot = 0n;
  const question: Question = {
    party,
    draft: ({ nowMs }) => ({
      content: content.call(readCommand(stream, start)),
      notAfterMs: nowMs + CONNECTION_MS,
    }),
    async carry(sealed, signal) {
      shared = exchange.gateway.follow(sealed, signal);
      const { value } = await shared.next();
      if (!value) throw new Error("the gateway has closed the connection");
      const { bound } = readItem(value);
      if (bound.proof) slot = Reader.all(bound.proof.slot, (from) => from.u64());
      return bound;
    },
  };
  try {
    const own = pageIn(await exchange.ask(question, deadline));
    if (own instanceof CallError) throw own;
    void pause(CONNECTION_MS, deadline.signal).then(() => closing.abort());
    return { own, slot, shared, close: () => closing.abort() };
  } catch (error) {
    closing.abort();
    throw error;
  }
}

/** Outlasts any outage. Resolves to `undefined` once the subscription is closed. */
async function reconnect(source: Source, cursor: Cursor): Promise<Connection | undefined> {
  for (let failures = 0; ; failures++) {
    try {
      const connection = await connect(source, cursor);
      if (failures > 0) source.onOutage?.(undefined);
      return connection;
    } catch (error) {
      if (source.signal.aborted) return undefined;
      if (!(error instanceof CallError) || error.code !== "unknown") throw error;
      source.onOutage?.(error);
      await pause(backoffMs(failures), source.signal);
    }
  }
}

async function* pagesOf({ exchange, stream }: Source, connection: Connection): AsyncGenerator<Page, void> {
  const { own, slot, shared } = connection;
  try {
    yield own;
    // Shared reads begin at the end of the stream, so a backlog takes further own reads.
    if (own.after.number + BigInt(own.entries.length) < own.last) return;
    for (let item; (item = (await shared?.next().catch(() => undefined))?.value);) {
      const { question, command, bound } = readItem(item);
      if (!isReadOf(stream, command))
        throw new CallError("unproven", `the gateway has sent events that are not from the stream ${stream}`);
      const outcome = await exchange.verifier.verify(bound, question);
      const page = "answer" in outcome && pageIn(outcome.answer);
      if (!page || page instanceof CallError) return;
      // An event from before the own read, which that did not see, may be one that a restore has lost.
      if (page.entries.some(({ cursor }) => cursor.number > own.last && cursor.slot < slot)) return;
      yield page;
    }
  } finally {
    connection.close();
  }
}

function readItem(item: Uint8Array) {
  return Reader.all(item, (from) => ({ ...readCall(from), bound: readBound(from) }));
}

function eventOf<Value>({ cursor, timeMs, json }: Entry): StreamEvent<Value> {
  const position = { number: Number(cursor.number), cursor: cursorText(cursor), time: new Date(timeMs) };
  return json === undefined
    ? { ...position, gap: true }
    : { ...position, gap: false, value: readValue(json) as Value };
}
