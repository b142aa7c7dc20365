// A client of `smrcloud gateway`. It uses node:http, since fetch gives up on a command that waits for more
// than five minutes.

import { randomUUID } from "node:crypto";
import http from "node:http";
import type { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";

import { checkInteger, checkText } from "./encoding.js";
import { Endpoint, neverConnected, readRetryAfterMs } from "./endpoint.js";
import { Refusal } from "./errors.js";
import { parseExactly } from "./number.js";

export const DEFAULT_DEADLINE_MS = 30_000;
/** How long after the deadline the gateway may take to say whether the command ran. */
const VERDICT_MS = 10_000;
/** Node's timers count up to 2^31 - 1 ms. */
const MAX_DEADLINE_MS = 2 ** 31 - 1 - VERDICT_MS;
const MAX_GATEWAY_DEADLINE_MS = 3_600_000;
const MAX_BODY_BYTES = 2 << 20;
const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 1000;
/** An attempt with less time would likely end as `unknown`. */
const MIN_ATTEMPT_MS = 100;
const RECEIPT = "idempotency-receipt";

export class Client {
  readonly #gateway: Endpoint;
  /** Of answers under keys that this client has made up. Each request returns the latest one. */
  readonly #receipts: string[] = [];

  /** @param gateway Such as `http://127.0.0.1:8080`. */
  constructor(gateway: string, { token }: ClientOptions = {}) {
    this.#gateway = Endpoint.of(gateway, token);
  }

  /**
   * Gives a command, as words or raw bytes. Sends it again only after `busy`, not before `Retry-After`.
   * Rejects with a `CallError` if there is no reply.
   */
  call(command: Command, options: CallOptions & { proof: true }): Promise<Reply & { proof: string }>;
  call(command: Command, options?: CallOptions): Promise<Reply>;
  async call(command: Command, options: CallOptions = {}): Promise<Reply> {
    const { proof = false } = options;
    const fields = { ...commandField(command), proof };
    return this.repeat(options, {
      request: (deadlineMs) => ["v1/call", JSON.stringify({ ...fields, deadline_ms: deadlineMs })],
      read: (body) => readReply(body, fields),
    });
  }

  protected streamAt(stream: string): Endpoint {
    return this.#gateway.at(`v1/streams/${encodeURIComponent(checkText(stream))}`);
  }

  protected async repeat<Value>(options: CallOptions, exchange: Exchange<Value>): Promise<Value> {
    const { deadlineMs = DEFAULT_DEADLINE_MS, idempotencyKey = randomUUID() } = options;
    checkInteger("deadlineMs", deadlineMs, { min: 1, max: MAX_DEADLINE_MS });
    http.validateHeaderValue("Idempotency-Key", idempotencyKey);
    const deadline = performance.now() + deadlineMs;
    const leftMs = () => Math.max(1, Math.ceil(deadline - performance.now()));

    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      const attemptMs = Math.min(leftMs(), MAX_GATEWAY_DEADLINE_MS);
      const { outcome, retryAfterMs = 0, receipt } = await this.#attempt(exchange, attemptMs, idempotencyKey);
      if (receipt && idempotencyKey !== options.idempotencyKey) this.#receipts.push(receipt);
      if (!(outcome instanceof CallError)) return outcome;
      const waitMs = Math.max(pauseMs, retryAfterMs) * (1 + Math.random() / 4);
      if (outcome.code !== "busy" || waitMs + MIN_ATTEMPT_MS > leftMs()) throw outcome;
      await setTimeout(Math.ceil(waitMs));
    }
  }

  async #attempt<Value>(
    exchange: Exchange<Value>,
    deadlineMs: number,
    idempotencyKey: string,
  ): Promise<Attempt<Value>> {
    const [path, body] = exchange.request(deadlineMs);
    const bytes = Buffer.from(body);
    if (bytes.length > MAX_BODY_BYTES) {
      const message = `the call takes ${bytes.length} bytes, and a gateway accepts at most ${MAX_BODY_BYTES}`;
      return { outcome: new CallError(message, { code: "too_large", idempotencyKey }) };
    }
    try {
      const response = await this.#post(path, bytes, deadlineMs, idempotencyKey);
      const answer = await text(response);
      const receipt = response.headers[RECEIPT]?.toString();
      if (response.statusCode === 200) return { outcome: exchange.read(answer), receipt };
      const fields = JSON.parse(answer) as Record<string, unknown>;
      const outcome = new CallError(checkText(fields.error), {
        code: checkText(fields.code),
        cause:
          fields.code === "refused"
            ? new Refusal(checkText(fields.error), { code: codeIn(fields) })
            : undefined,
        idempotencyKey,
      });
      return { outcome, retryAfterMs: readRetryAfterMs(response), receipt };
    } catch (cause) {
      const code = neverConnected(cause) ? "unreachable" : "unknown";
      const verdict = code === "unknown" ? "may have run" : "was not sent";
      const message = `no valid answer from the gateway at ${this.#gateway.url.origin}; the command ${verdict}`;
      return { outcome: new CallError(message, { code, idempotencyKey, cause }) };
    }
  }

  #post(
    path: string,
    body: Buffer,
    deadlineMs: number,
    idempotencyKey: string,
  ): Promise<http.IncomingMessage> {
    const headers = { "Content-Type": "application/json", "Idempotency-Key": idempotencyKey };
    const signal = AbortSignal.timeout(deadlineMs + VERDICT_MS);
    return new Promise((resolve, reject) => {
      const post = this.#gateway.at(path).request({ method: "POST", headers, signal });
      const receipt = this.#receipts.pop();
      if (receipt) post.setHeader(RECEIPT, receipt);
      post.on("socket", (socket) => post.once("close", ignoreWriteErrors(socket)));
      post.once("response", resolve).on("error", reject).end(body);
    });
  }
}

export interface ClientOptions {
  /**
   * A user's access token or an API key for a public gateway, which serves `command` and `subscribe`. It needs
   * https unless the gateway is on this machine.
   */
  token?: string | undefined;
}

export type Command = readonly string[] | Uint8Array;

export interface CallOptions {
  /** For all attempts together. The default is 30,000. */
  deadlineMs?: number;
  /** Gateways with one client key run the command at most once for each key. The default is a new UUID. */
  idempotencyKey?: string;
  proof?: boolean;
}

export interface Reply {
  /** Undefined if the bytes are not UTF-8. */
  text: string | undefined;
  bytes: Uint8Array;
  /** For a refusal, the reply is `error: ` and the reason. A result may begin alike. */
  refused: boolean;
  /** The program's own code of the refusal, if it gave one. */
  refusalCode?: string;
  /** JSON text for `verify`, if the call asked for it. */
  proof?: string;
}

/** The codes of the gateway, which may add others, and `unreachable` if no connection came about. */
export type ErrorCode = (typeof NOT_RUN)[number] | "fault" | "unknown" | (string & {});

export class CallError extends Error {
  override readonly name = "CallError";
  readonly code: ErrorCode;
  /** After `unknown`, a call with this key is safe at a gateway with the same client key, until it expires. */
  readonly idempotencyKey: string;

  constructor(message: string, details: { code: ErrorCode; idempotencyKey: string; cause?: unknown }) {
    super(message, details);
    this.code = details.code;
    this.idempotencyKey = details.idempotencyKey;
  }

  /** False if this call certainly changed nothing. */
  get mayHaveRun(): boolean {
    return !NOT_RUN.some((code) => code === this.code);
  }
}

const NOT_RUN = [
  "invalid",
  "unauthorized",
  "forbidden",
  "not_found",
  "too_large",
  "key_reused",
  "busy",
  "expired",
  "unreachable",
] as const;

export interface Exchange<Value> {
  request(deadlineMs: number): [path: string, body: string];
  /** For the body of a success. */
  read(body: string): Value;
}

interface Attempt<Value> {
  outcome: Value | CallError;
  retryAfterMs?: number;
  receipt?: string | undefined;
}

function commandField(command: Command): { words: string[] } | { command_base64: string } {
  if (command instanceof Uint8Array) return { command_base64: command.toBase64() };
  if (!Array.isArray(command)) throw new TypeError("a command is an array of words or a Uint8Array");
  return { words: command.map(checkText) };
}

function readReply(body: string, asked: { proof: boolean }): Reply {
  const fields = parseExactly(body, (text) => JSON.rawJSON(text)) as Record<string, unknown>;
  const refusalCode = codeIn(fields);
  return {
    text: typeof fields.reply === "string" ? fields.reply : undefined,
    bytes: Buffer.from(checkText(fields.reply_base64), "base64"),
    refused: fields.refused === true,
    ...(refusalCode && { refusalCode }),
    ...(asked.proof && { proof: checkText(JSON.stringify(fields.proof)) }),
  };
}

function codeIn({ refusal_code: code }: Record<string, unknown>): string | undefined {
  return typeof code === "string" ? code : undefined;
}

/**
 * A gateway may answer and close before a body ends. After a failed write, Node would drop that answer, or
 * end the process with an unhandled error. The next read reports the closed connection instead.
 * Returns a function that undoes the change.
 */
function ignoreWriteErrors(socket: Socket): () => void {
  const [write, writev] = [socket._write.bind(socket), socket._writev?.bind(socket)];
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done());
  if (writev) socket._writev = (chunks, done) => writev(chunks, () => done());
  return () => ["_write", "_writev"].forEach((name) => Reflect.deleteProperty(socket, name));
}
