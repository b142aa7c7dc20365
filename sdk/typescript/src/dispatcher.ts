import assert from "node:assert/strict";
import { inspect, types } from "node:util";

import { Context } from "./context.js";
import { copyBytes } from "./encoding.js";
import { MisuseError } from "./errors.js";
import type * as wire from "./generated/smrcloud/v1/application.js";
import type { Handlers, Memory } from "./handler.js";
import type { Outbox } from "./outbox.js";
import { Run } from "./run.js";

/** Passes the messages of the host to handlers and open runs. */
export class Dispatcher {
  readonly #handlers: Handlers;
  readonly #outbox: Outbox;
  readonly #runs = new Map<bigint, Run>();

  constructor(handlers: Handlers, outbox: Outbox) {
    this.#handlers = handlers;
    this.#outbox = outbox;
  }

  receive({ turns, snapshot, restore }: wire.FromHost): void {
    for (const turn of turns) {
      if (turn.start) this.#start(turn.run, turn.start);
      else if (turn.result) this.#runs.get(turn.run)?.resume(turn.result);
      else if (turn.abort) this.#runs.get(turn.run)?.abort();
    }
    if (snapshot) this.#answer((memory) => ({ snapshot: copyBytes(memory.snapshot()) }));
    if (restore) this.#answer((memory) => restoreInto(memory, restore));
  }

  abortAll(): void {
    for (const run of this.#runs.values()) run.abort();
  }

  #start(id: bigint, start: wire.Start): void {
    const run = new Run(id, this.#outbox, () => this.#runs.delete(id));
    this.#runs.set(id, run);
    void run.execute(() => this.#handle(new Context(run, start), start));
  }

  #handle(ctx: Context, start: wire.Start): unknown {
    const { commands, fallback } = this.#handlers;
    if (start.raw && fallback) return fallback(ctx, start.raw);
    const handler = start.command === undefined ? undefined : commands[start.command];
    assert(handler, "the host starts only declared commands");
    return handler(ctx, start.arguments);
  }

  #answer(outcomeOf: (memory: Memory) => wire.Memory): void {
    try {
      assert(this.#handlers.memory, "the host asks only for declared memory");
      this.#outbox.send({ steps: [], memory: outcomeOf(this.#handlers.memory) });
    } catch (error) {
      this.#outbox.send({ steps: [], memory: { failure: inspect(error) } });
    }
  }
}

function restoreInto(memory: { restore(snapshot: Uint8Array): unknown }, snapshot: Uint8Array): wire.Memory {
  if (types.isPromise(memory.restore(snapshot))) throw new MisuseError("restore must not be async");
  return { restored: {} };
}
