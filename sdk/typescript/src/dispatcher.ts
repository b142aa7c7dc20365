import assert from "node:assert/strict";
import { inspect, types } from "node:util";

import { agreed } from "./agreed.js";
import { Context } from "./context.js";
import { copyBytes } from "./encoding.js";
import { MisuseError } from "./errors.js";
import type * as wire from "./generated/smrcloud/v1/application.js";
import { endWith, type Handlers, type Job, type Memory } from "./handler.js";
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
    const job = this.#jobFor(start);
    void agreed({ start, run }, () =>
      run.execute(
        () => job.perform(new Context(run, start), start),
        (value) => job.end(value),
      ),
    );
  }

  #jobFor({ command, raw, batch, sample, onlyDecodes }: wire.Start): Job {
    const { commands, fallback, codecs, conversions } = this.#handlers;
    if (raw && fallback) return replying((ctx) => fallback(ctx, raw));
    if (sample) return sampleJob(sample, codecs);
    if (onlyDecodes) return replying((_, start) => void commands[command ?? -1]?.decode(start));
    const job = batch
      ? conversions.get(batch.migration)?.[batch.reverse ? "reverse" : "forward"]
      : commands[command ?? -1];
    return job ?? replying(() => assert.fail("the host starts only declared commands and migrations"));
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

function replying(perform: Job["perform"]): Job {
  return { perform, end: endWith };
}

function sampleJob({ container, entries, encodesAgain }: wire.Sample, codecs: Handlers["codecs"]): Job {
  const codec = codecs.get(container);
  const values = entries.map(({ value = new Uint8Array() }) => value);
  if (!encodesAgain) return replying(() => values.forEach((value) => codec?.decode(value)));
  const key = new Uint8Array();
  return {
    perform: () => values.map((value) => ({ key, value: codec?.encodeAgain(value) ?? value })),
    end: (encoded) => ({ converted: { entries: encoded as wire.Entry[] } }),
  };
}

function restoreInto(memory: { restore(snapshot: Uint8Array): unknown }, snapshot: Uint8Array): wire.Memory {
  if (types.isPromise(memory.restore(snapshot))) throw new MisuseError("restore must not be async");
  return { restored: {} };
}
