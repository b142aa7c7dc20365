// The module `smrcloud/client`. It adds typed commands to the calls of `client.ts`.

import { CallError, type CallOptions, Client as PlainClient } from "./client.js";
import { checkText } from "./encoding.js";
import { Refusal } from "./errors.js";
import { readValue, writeValue } from "./json.js";

export { CallError, Refusal };
export type { CallOptions, Command, ErrorCode, Reply } from "./client.js";
export { ExactNumber } from "./number.js";

/** Calls a service through its gateway. */
export class Client extends PlainClient {
  /**
   * Gives a command with named arguments, and repeats it as `call` does. Resolves to its result, or to its
   * reply as text; a number that a `number` would round is an `ExactNumber`. Rejects with a `Refusal` if the
   * handler refuses, and with a `CallError` for a wrong argument, an unknown verb or no reply.
   */
  async command(
    verb: string,
    input: object = {},
    options: Omit<CallOptions, "proof"> = {},
  ): Promise<unknown> {
    const [path, body] = [`v1/commands/${encodeURIComponent(checkText(verb))}`, writeValue(input)];
    try {
      return await this.repeat(options, {
        request: (deadlineMs) => [`${path}?deadline_ms=${deadlineMs}`, body],
        read: readValue,
      });
    } catch (error) {
      throw error instanceof CallError && error.code === "refused" ? new Refusal(error.message) : error;
    }
  }
}
