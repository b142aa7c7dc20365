// A worker of an outbox: it holds the lease of a consumer, calls a handler, and moves the cursor.

import { randomUUID } from "node:crypto";
import { json } from "node:stream/consumers";

import { checkInteger, checkText } from "./encoding.js";
import type { Endpoint } from "./endpoint.js";
import type { Schema } from "./schema.js";
import {
  asStreamError,
  checkEvent,
  type Gap,
  pause,
  send,
  StreamError,
  type StreamEvent,
  Subscription,
} from "./subscription.js";

/** After this time without a renewal, another worker takes over. */
const LEASE_MS = 6000;
const RENEW_EVERY_MS = 2000;
const MAX_ANSWER_MS = 4000;
/** After the service has failed to answer, and while another worker holds the lease. */
const SERVICE_PAUSE_MS = 1000;
/** The pauses after failures of the handler. */
const FIRST_PAUSE_MS = 50;
const MAX_PAUSE_MS = 300_000;
const MAX_REASON_LENGTH = 1000;

export class Worker<Value> {
  readonly #name = randomUUID();
  readonly #stop: AbortSignal;
  readonly #onError: NonNullable<ConsumeOptions<Value>["onError"]>;

  constructor(
    private readonly stream: Endpoint,
    private readonly consumer: string,
    private readonly handler: EventHandler<Value>,
    private readonly options: ConsumeOptions<Value>,
  ) {
    if (typeof handler !== "function") throw new TypeError(`consumer ${consumer} needs a handler`);
    checkInteger("attempts", options.attempts ?? 1, { min: 1 });
    this.#stop = options.signal ?? new AbortController().signal;
    this.#onError =
      options.onError ??
      ((error, event) =>
        event
          ? console.error(`consumer ${consumer}, event ${event.number}:`, error)
          : console.error(`consumer ${consumer}: ${String(error)}`));
  }

  async run(): Promise<void> {
    let hasHeld = false;
    try {
      while (!this.#stop.aborted) {
        try {
          const lease = await this.#claim(LEASE_MS);
          hasHeld = true;
          await this.#work(lease);
        } catch (error) {
          // After a restore or a correction, the cursor of the consumer still holds.
          if (!(error instanceof StreamError) || (error.isLasting && error.code !== "diverged")) throw error;
          if (error.code !== "held") this.#onError(error);
          await pause(SERVICE_PAUSE_MS, this.#stop);
        }
      }
    } finally {
      // If this fails, the lease expires.
      if (hasHeld) await this.#claim(0).catch(() => undefined);
    }
  }

  /** Ends when the worker is stopped, or may have lost the lease. */
  async #work(lease: Lease): Promise<void> {
    if (this.#stop.aborted) return;
    const { epoch, cursor } = lease;
    const [held, interruption] = [new AbortController(), new AbortController()];
    const { signal } = interruption;
    this.#stop.addEventListener("abort", () => interruption.abort(), { signal });
    const renewals = this.#renew(epoch, held.signal).finally(() => {
      held.abort();
      interruption.abort();
    });
    const turn = { lease, held: held.signal, interruption: signal, isFirst: true };
    try {
      for await (const event of new Subscription(this.stream, {
        from: cursor,
        deadlineMs: LEASE_MS,
        signal,
      })) {
        const outcome = await this.#handle(event, turn);
        if (!outcome) break;
        turn.isFirst = false;
        const aside = outcome.aside && shortened(outcome.aside);
        await this.#ask("acknowledge", { epoch, cursor: event.cursor, aside });
      }
    } finally {
      held.abort();
      // A late renewal would undo the release.
      const failure = await renewals;
      if (failure) this.#onError(failure);
    }
  }

  /** Resolves to the failure of a renewal, if that has ended it. */
  async #renew(epoch: number, held: AbortSignal): Promise<unknown> {
    try {
      while (await pause(RENEW_EVERY_MS, held)) {
        if ((await this.#claim(LEASE_MS)).epoch !== epoch) break;
      }
      return undefined;
    } catch (error) {
      return error;
    }
  }

  /** Resolves to undefined if a pause was interrupted. */
  async #handle(
    event: StreamEvent | Gap,
    { lease, held, interruption, isFirst }: Turn,
  ): Promise<{ aside?: string } | undefined> {
    if (event.gap) return { aside: "the replicas had different values for it" };
    const [limit, about] = [this.options.attempts ?? Infinity, { epoch: lease.epoch, cursor: event.cursor }];
    let failures = 0;
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      // An announced attempt counts even if it kills this process.
      if (lease.counts_attempts && (isFirst || failures > 0)) {
        const earlier = (await this.#ask("attempt", about)) as { failures: number; reason: string };
        failures = earlier.failures;
        if (failures >= limit) {
          this.#onError(new SetAside(earlier.reason), event);
          return { aside: earlier.reason };
        }
      }
      try {
        await this.handler(checkEvent(event, this.options.schema), held);
        return {};
      } catch (error) {
        if (error instanceof SetAside) return { aside: error.message };
        // A handler that obeys its signal has not failed at the event.
        if (held.aborted) return undefined;
        this.#onError(error, event);
        if (++failures >= limit) return { aside: String(error) };
        if (lease.counts_attempts) {
          await this.#ask("attempt", { ...about, failure: shortened(String(error)) });
        }
      }
      if (!(await pause(pauseMs, interruption))) return undefined;
    }
  }

  #claim(leaseMs: number): Promise<Lease> {
    return this.#ask("claim", { lease_ms: leaseMs }) as Promise<Lease>;
  }

  async #ask(verb: string, fields: object): Promise<unknown> {
    const consumer = encodeURIComponent(checkText(this.consumer));
    const target = this.stream.at(`${this.stream.url.href}/consumers/${consumer}/${verb}`);
    const options = {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      timeout: MAX_ANSWER_MS,
    };
    try {
      return await json(await send(target, options, JSON.stringify({ worker: this.#name, ...fields })));
    } catch (cause) {
      throw asStreamError(cause, target);
    }
  }
}

/** The signal is aborted when another worker may have taken over. */
export type EventHandler<Value> = (event: StreamEvent<Value>, signal: AbortSignal) => unknown;

export interface ConsumeOptions<Value> {
  /** Checks each value. A mismatch counts as a failure of the handler. */
  schema?: Schema<unknown, Value>;
  /** An event is set aside after so many failures, or deaths of workers. The default is no limit. */
  attempts?: number;
  /** Stops the worker. A running handler finishes first. */
  signal?: AbortSignal;
  /** Gets each passing failure, with the event if it is the handler's. The default prints it. */
  onError?: (error: unknown, event?: StreamEvent) => void;
}

/** A handler throws it for an event that it can never handle. The service keeps the event and the message. */
export class SetAside extends Error {
  override readonly name = "SetAside";
}

interface Lease {
  epoch: number;
  cursor: string;
  /** Without it, each worker counts alone. */
  counts_attempts?: boolean;
}

/** The place of an event in a lease. */
interface Turn {
  lease: Lease;
  /** An earlier worker may have failed at the first event. */
  isFirst: boolean;
  held: AbortSignal;
  interruption: AbortSignal;
}

/** The gateway refuses a lone surrogate. */
function shortened(reason: string): string {
  return reason.slice(0, MAX_REASON_LENGTH).toWellFormed();
}
