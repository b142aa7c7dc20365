// The module `smrcloud/client`. It adds typed commands and streams to the calls of `client.ts`.

import { CallError, type CallOptions, Client as PlainClient, DEFAULT_DEADLINE_MS } from "./client.js";
import { checkInteger, checkText } from "./encoding.js";
import { Refusal } from "./errors.js";
import { readValue, writeValue } from "./json.js";
import { checkParsed, mismatchOf, type Schema } from "./schema.js";
import { type SubscribeOptions, Subscription } from "./subscription.js";
import { type ConsumeOptions, type EventHandler, Worker } from "./worker.js";

export { CallError, Refusal };
export type { CallOptions, ClientOptions, Command, ErrorCode, Reply } from "./client.js";
export { ExactNumber } from "./number.js";
export {
  type Gap,
  StreamError,
  type StreamEvent,
  type SubscribeOptions,
  type Subscription,
} from "./subscription.js";
export { type ConsumeOptions, type EventHandler, SetAside } from "./worker.js";

/** Calls a service through its gateway. */
export class Client extends PlainClient {
  /**
   * Gives a command with named arguments, and repeats it as `call` does. Resolves to its result, or to its
   * reply as text; a number that a `number` would round is an `ExactNumber`. Rejects with a `Refusal` if the
   * handler refuses, and with a `CallError` for a wrong argument, an unknown verb or no reply.
   * With the option `output`, that schema reads the result, and gives it its type, its dates and its bytes.
   */
  command<Result>(
    verb: string,
    input: object,
    options: Omit<CallOptions, "proof"> & { output: Schema<unknown, Result> },
  ): Promise<Result>;
  command(verb: string, input?: object, options?: Omit<CallOptions, "proof">): Promise<unknown>;
  async command(
    verb: string,
    input: object = {},
    options: Omit<CallOptions, "proof"> & { output?: Schema } = {},
  ): Promise<unknown> {
    const [path, body] = [`v1/commands/${encodeURIComponent(checkText(verb))}`, writeValue(input)];
    try {
      const result = await this.repeat(options, {
        request: (deadlineMs) => [`${path}?deadline_ms=${deadlineMs}`, body],
        read: readValue,
      });
      return options.output ? checkParsed(options.output, result, mismatchOf("the result")) : result;
    } catch (error) {
      throw error instanceof CallError && error.cause instanceof Refusal ? error.cause : error;
    }
  }

  /**
   * Follows a readable stream, and resolves when it is connected. Values are read as the results of
   * `command`. The subscription connects again by itself. It rejects with a `StreamError` at a lasting
   * failure, or after the deadline without a connection.
   */
  async subscribe<Value = unknown>(
    stream: string,
    options: SubscribeOptions<Value> = {},
  ): Promise<Subscription<Value>> {
    const deadlineMs = checkInteger("deadlineMs", options.deadlineMs ?? DEFAULT_DEADLINE_MS, { min: 1 });
    const subscription = new Subscription(this.streamAt(stream), { ...options, deadlineMs });
    await subscription.open();
    options.signal?.throwIfAborted();
    return subscription;
  }

  /**
   * Calls the handler for each event, in order and at least once, until the `signal` stops it. The service
   * keeps the consumer's cursor, and lets one of its workers run at a time. A handler that fails is repeated
   * with growing pauses. Rejects with a `StreamError` only at a lasting failure.
   */
  async consume<Value = unknown>(
    stream: string,
    consumer: string,
    handler: EventHandler<Value>,
    options: ConsumeOptions<Value> = {},
  ): Promise<void> {
    await new Worker(this.streamAt(stream), consumer, handler, options).run();
  }
}
