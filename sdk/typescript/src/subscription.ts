// The events of a stream, read from a gateway as server-sent events.

import { once } from "node:events";
import type http from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";

import { checkText } from "./encoding.js";
import { type Endpoint, neverConnected, readRetryAfterMs } from "./endpoint.js";
import { readValue } from "./json.js";
import { checkParsed, mismatchOf, type Schema } from "./schema.js";

const LASTING = ["no_stream", "trimmed", "diverged", "unauthorized", "forbidden", "invalid", "not_found"];
/** The gateway sends a comment after 15 s without an event. */
const MAX_SILENCE_MS = 45_000;
const MIN_ATTEMPT_MS = 100;
const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 1000;

/** Gives events in order, each once. Leaving a `for await` loop closes it. */
export class Subscription<Value = unknown> implements AsyncIterable<StreamEvent<Value> | Gap>, Disposable {
  #cursor: string;
  readonly #stream: Endpoint;
  readonly #schema: Schema<unknown, Value> | undefined;
  readonly #closing = new AbortController();
  readonly #messages: AsyncGenerator<StreamEvent | Gap | "open", void>;

  /** @internal */
  constructor(stream: Endpoint, options: SubscribeOptions<Value> & { deadlineMs: number }) {
    const { from = "newest", deadlineMs, schema, signal } = options;
    [this.#stream, this.#cursor, this.#schema] = [stream, checkText(from), schema];
    signal?.addEventListener("abort", () => this.close(), { signal: this.#closing.signal });
    if (signal?.aborted) this.close();
    this.#messages = this.#follow(deadlineMs);
  }

  /** The position after the last event that it has given, or at which it began. */
  get cursor(): string {
    return this.#cursor;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<StreamEvent<Value> | Gap, void> {
    for await (const event of this.#messages) {
      if (event !== "open") yield event.gap ? event : checkEvent(event, this.#schema);
    }
  }

  /** Ends the iteration, also while it waits. */
  close(): void {
    this.#closing.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** @internal */
  async open(): Promise<void> {
    await this.#messages.next();
  }

  async *#follow(deadlineMs: number): AsyncGenerator<StreamEvent | Gap | "open", void> {
    using _ = { [Symbol.dispose]: () => this.close() };
    const { signal } = this.#closing;
    let [pauseMs, deadline] = [FIRST_PAUSE_MS, performance.now() + deadlineMs];
    const leftMs = () => Math.max(0, deadline - performance.now());
    do {
      let wasOpen = false;
      try {
        for await (const message of this.#listen(Math.max(leftMs(), MIN_ATTEMPT_MS))) {
          wasOpen = true;
          if (message !== "open") pauseMs = FIRST_PAUSE_MS;
          yield message;
        }
      } catch (cause) {
        const error = asStreamError(cause, this.#stream);
        if (wasOpen) deadline = performance.now() + deadlineMs;
        if (!signal.aborted && (error.isLasting || leftMs() <= error.retryAfterMs)) throw error;
        pauseMs = Math.max(pauseMs, error.retryAfterMs);
      }
      await pause(Math.min(pauseMs * (1 + Math.random() / 4), leftMs()), signal);
      pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS);
    } while (!signal.aborted);
  }

  async *#listen(leftMs: number): AsyncGenerator<StreamEvent | Gap | "open", never> {
    const { signal } = this.#closing;
    const target = this.#stream.at(`?from=${encodeURIComponent(this.#cursor)}`);
    const response = await send(target, { signal, agent: false, timeout: Math.min(leftMs, MAX_SILENCE_MS) });
    response.setTimeout(MAX_SILENCE_MS);
    for await (const { event, data } of messagesOf(response)) {
      signal.throwIfAborted();
      if (event === "end") throw failureOf(data);
      if (event !== "open" && event !== "") continue;
      const { number, cursor, key, time_ms: time, gap, value } = readValue(data) as Fields;
      this.#cursor = checkText(cursor);
      const head = { number, cursor, key, time };
      yield event || (gap ? { ...head, gap } : { ...head, gap: false, value });
    }
    throw new Error("the response has ended");
  }
}

export interface SubscribeOptions<Value> {
  /** `newest`, which is the default, `oldest`, or a cursor. */
  from?: string;
  /** Checks each value. */
  schema?: Schema<unknown, Value>;
  /** The subscription fails after this time without a connection. The default is 30,000. */
  deadlineMs?: number;
  /** Closes the subscription. */
  signal?: AbortSignal;
}

export interface StreamEvent<Value = unknown> {
  /** Counts from 1. */
  number: number;
  /** A subscription from it continues with the next event. */
  cursor: string;
  /** An idempotency key for the effect of the event. It is the same at each delivery. */
  key: string;
  /** The agreed time of its command, in ms since 1970. */
  time: number;
  value: Value;
  gap: false;
}

/** Stands for an event whose command gave the replicas different values. */
export interface Gap extends Omit<StreamEvent, "value" | "gap"> {
  value?: undefined;
  gap: true;
}

/** A subscription or a worker cannot continue. */
export class StreamError extends Error {
  override readonly name = "StreamError";
  /** The gateway's, or `unreachable`. */
  readonly code: string;
  /** The pause that the gateway has asked for, or 0. */
  readonly retryAfterMs: number;

  constructor(message: string, details: { code: string; retryAfterMs?: number; cause?: unknown }) {
    super(message, details);
    this.code = details.code;
    this.retryAfterMs = details.retryAfterMs ?? 0;
  }

  /** Whether another attempt would fail alike. */
  get isLasting(): boolean {
    return LASTING.includes(this.code);
  }
}

export function checkEvent<Value>(event: StreamEvent, schema?: Schema<unknown, Value>): StreamEvent<Value> {
  const value = schema ? checkParsed(schema, event.value, mismatchOf(`event ${event.number}`)) : event.value;
  return { ...event, value: value as Value };
}

/** Resolves to the response if it is a success. The `timeout` limits each silence. */
export async function send(
  target: Endpoint,
  options: http.RequestOptions & { timeout: number },
  body?: string,
): Promise<http.IncomingMessage> {
  const request = target.request(options);
  // Once there is a response, that reports the error.
  request.on("error", () => undefined).on("timeout", () => request.destroy(new Error("it stays silent")));
  const [response] = (await once(request.end(body), "response")) as [http.IncomingMessage];
  if (response.statusCode !== 200) throw failureOf(await text(response), readRetryAfterMs(response));
  return response;
}

export function asStreamError(cause: unknown, { url }: Endpoint): StreamError {
  if (cause instanceof StreamError) return cause;
  const code = neverConnected(cause) ? "unreachable" : "unknown";
  return new StreamError(`no valid answer from the gateway at ${url.origin}`, { code, cause });
}

/** Resolves to false if the signal has ended it. */
export function pause(ms: number, signal: AbortSignal): Promise<boolean> {
  return setTimeout(Math.ceil(ms), true, { signal }).catch(() => false);
}

type Fields = Omit<StreamEvent, "time" | "gap"> & { time_ms: number; gap?: boolean };

function failureOf(json: string, retryAfterMs = 0): StreamError {
  const { error, code } = JSON.parse(json) as Record<string, unknown>;
  return new StreamError(checkText(error), { code: checkText(code), retryAfterMs });
}

/** The complete messages that have data. A gateway writes the data in one line. */
async function* messagesOf(response: http.IncomingMessage): AsyncGenerator<{ event: string; data: string }> {
  let rest = "";
  for await (const chunk of response.setEncoding("utf8") as AsyncIterable<string>) {
    const messages = (rest + chunk).split("\n\n");
    rest = messages.pop() ?? "";
    for (const lines of messages.map((message) => message.split("\n"))) {
      const field = (name: string) => lines.find((line) => line.startsWith(name))?.slice(name.length);
      const [event = "", data] = [field("event: "), field("data: ")];
      if (data !== undefined) yield { event, data };
    }
  }
}
