import { checkInteger } from "../encoding.js";

const DEFAULT_DEADLINE_MS = 30_000;
const DRIFT_MS_MAX = 5000;
/** A longer timer would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The agreed time of a service. It lags by the time that its proof was under way. */
export class AgreedClock {
  readonly #steadyMs = performance.now();
  readonly #wallMs = Date.now();

  constructor(readonly provenMs: number) {}

  get nowMs(): number {
    return this.provenMs + Math.floor(performance.now() - this.#steadyMs);
  }

  /** The steady clock of some systems stops while they sleep. */
  get mayLag(): boolean {
    return Date.now() - this.#wallMs - (performance.now() - this.#steadyMs) > DRIFT_MS_MAX;
  }
}

export interface Limits {
  /** For all attempts together. The default is 30,000. */
  deadlineMs?: number | undefined;
  /** Stops the waiting. A write may still take effect. */
  signal?: AbortSignal | undefined;
}

export class Deadline {
  readonly signal: AbortSignal;
  readonly #endMs: number;

  constructor({ deadlineMs = DEFAULT_DEADLINE_MS, signal = new AbortController().signal }: Limits = {}) {
    this.signal = signal;
    this.#endMs = performance.now() + checkInteger("deadlineMs", deadlineMs, { min: 1, max: TIMER_MS_MAX });
  }

  get leftMs(): number {
    return this.signal.aborted ? 0 : Math.max(0, Math.floor(this.#endMs - performance.now()));
  }
}

/** Doubles up to 2 s. The jitter keeps the pages of a gateway from returning all at once. */
export function backoffMs(failures: number): number {
  return Math.min(2000, 50 * 2 ** failures) * (1 - Math.random() / 2);
}

/** The signal ends it early. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", finish);
      resolve();
    };
    const timer = setTimeout(finish, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", finish);
  });
}
