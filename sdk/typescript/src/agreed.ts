// The clock and the random numbers that `hooks.js` gives to ordinary code within a run.

import { AsyncLocalStorage } from "node:async_hooks";
import { createHmac } from "node:crypto";

import type { Start } from "./generated/smrcloud/v1/application.js";
import { hooks, type Sources } from "./hooks.js";
import { Random } from "./random.js";

/** After this many readings the clock begins to advance, so that a loop that waits for it ends. */
const STILL_READINGS = 10_000;
const READINGS_PER_MS = 100;
/** Node waits 1 ms in place of a longer delay. */
const MAX_SLEEP_MS = 2 ** 31 - 1;

const current = new AsyncLocalStorage<Agreed | undefined>();

/**
 * Calls `work` with the real clock and random numbers, also after an `await` in it. It is for logs, metrics
 * and caches. Its values differ between replicas, so they must reach neither the state nor a reply.
 */
export function local<Value>(work: () => Value): Value {
  return hooks.local(work);
}

/** @internal Calls `work` with new sources. Each `key` has its own random numbers. */
export function agreed<Value>(origin: Origin, work: () => Value): Value {
  // A process may have several copies of the SDK. The hooks belong to the one that runs the application.
  if (hooks.local !== OWN_HOOKS.local) Object.assign(hooks, OWN_HOOKS);
  return current.run(new Agreed(origin), work);
}

/** @internal The run whose handler has started the current work. */
export function currentRun(): Origin["run"] {
  return current.getStore()?.origin.run;
}

/** @internal Libraries wrap the console to add times and ids. Those must not use up the values of a run. */
export function keepConsoleLocal(): void {
  for (const name of ["debug", "dir", "error", "info", "log", "table", "trace", "warn"] as const) {
    const write: (...values: unknown[]) => void = (console[name] as Console["log"]).bind(console);
    console[name] = (...values: unknown[]) => local(() => write(...values));
  }
}

const OWN_HOOKS: typeof hooks = {
  sources: () => current.getStore()?.ifApplying(),
  local: (work) => current.run(undefined, work),
};

interface Origin {
  start: Pick<Start, "nowMs" | "seed">;
  run?: {
    readonly isOver: boolean;
    readonly turn: number | undefined;
    adopt(reason: unknown): (() => void) | undefined;
  };
  key?: Uint8Array;
}

class Agreed implements Sources {
  #nowMs: number;
  #readings = 0;
  #fractions: Random | undefined;
  #ids: Random | undefined;
  #idsV7: Random | undefined;
  #isImporting: boolean | undefined;

  constructor(readonly origin: Origin) {
    this.#nowMs = Number(origin.start.nowMs);
  }

  /** Timers and imported modules inherit the context of a run, but are no part of it. */
  ifApplying(): this | undefined {
    const { run } = this.origin;
    if (!run) return this;
    if (run.isOver) return undefined;
    if (this.#isImporting === undefined) {
      // A look at the stack is slow, and its answer holds until the next `await`.
      this.#isImporting = isEvaluatingModule();
      queueMicrotask(() => (this.#isImporting = undefined));
    }
    return this.#isImporting ? undefined : this;
  }

  now(): number {
    if (++this.#readings > STILL_READINGS && this.#readings % READINGS_PER_MS === 0) this.#nowMs++;
    return this.#nowMs;
  }

  random(): number {
    return (this.#fractions ??= this.#stream("random")).fraction();
  }

  uuid(): string {
    return (this.#ids ??= this.#stream("ids")).uuid();
  }

  /** RFC 9562, section 5.7. The part after the digit of the version is the same as in version 4. */
  uuidV7(): string {
    const time = this.#nowMs.toString(16).padStart(12, "0");
    const random = (this.#idsV7 ??= this.#stream("ids-v7")).uuid().slice("xxxxxxxx-xxxx-4".length);
    return `${time.slice(0, 8)}-${time.slice(8)}-7${random}`;
  }

  /** A timer that overlaps a request is no sleep: which of them ends first differs between replicas. */
  sleep(delay: unknown): () => void {
    const ms = Number(delay) >= 1 && Number(delay) <= MAX_SLEEP_MS ? Math.ceil(Number(delay)) : 1;
    const { run } = this.origin;
    const turn = run?.turn;
    let dueMs = this.#nowMs;
    return () => {
      dueMs += ms;
      if (turn !== undefined && turn === run?.turn) this.#nowMs = Math.max(this.#nowMs, dueMs);
    };
  }

  #stream(name: string): Random {
    const { start, key = "" } = this.origin;
    return new Random(createHmac("sha256", start.seed).update(`${name}/`).update(key).digest());
  }
}

/** Node has no hook around the evaluation that `import()` starts. */
function isEvaluatingModule(): boolean {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- it is only put back
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Error.stackTraceLimit = Infinity;
    Error.prepareStackTrace = (_, sites) =>
      sites.some((site) => site.getFileName() === "node:internal/modules/esm/module_job");
    const probe: { stack?: unknown } = {};
    Error.captureStackTrace(probe);
    return probe.stack === true;
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}
