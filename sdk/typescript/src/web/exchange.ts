// Sends envelopes for one question until the service has answered it, or its deadline has passed.

import { random, Reader } from "./borsh.js";
import { CallError, messageOf } from "./errors.js";
import { type Gateway, Unavailable } from "./gateway.js";
import { stepAfter } from "./outcomes.js";
import { seal, type Signer } from "./signer.js";
import { AgreedClock, backoffMs, type Deadline, pause } from "./time.js";
import type { Verifier } from "./verifier.js";
import {
  type Bound,
  type CommandId,
  content,
  type Outcome,
  questionOf,
  readBound,
  readStanding,
  type Standing,
  writeEnvelope,
} from "./wire.js";

/** Each attempt waits so much longer than the previous one for a silent gateway. */
const ATTEMPT_MS = 8000;
/** It also bounds the age of a proven time, and so the time that a gateway can take from the life of a key. */
const ATTEMPT_MS_MAX = 30_000;
/** An envelope outlives its call by this time, because the clock is an estimate. */
const LEEWAY_MS = 10_000;
/** The service accepts a minute more. */
const LIFE_MS_MAX = 240_000;

export class Exchange {
  #clock: AgreedClock | undefined;

  constructor(
    readonly gateway: Gateway,
    readonly verifier: Verifier,
  ) {}

  /** Resolves to the answer. Only proven faults influence the further envelopes. */
  async ask(question: Question, deadline: Deadline): Promise<Uint8Array> {
    let { wantsProof = true } = question;
    let replaces: CommandId | undefined;
    let obstacle: unknown = "no time was left";
    for (let failures = 0; deadline.leftMs > 0; failures++) {
      const nowMs = question.isTimeless ? 0 : await this.#nowMs(question.party, deadline);
      const { signer, caller } = question.party;
      const notAfterMs = nowMs + Math.min(deadline.leftMs + LEEWAY_MS, LIFE_MS_MAX);
      const draft = { notAfterMs, ...question.draft({ caller, nowMs, notAfterMs, replaces }) };
      const timeoutMs = Math.min(deadline.leftMs, (failures + 1) * ATTEMPT_MS, ATTEMPT_MS_MAX);
      try {
        const outcome = await this.#attempt(question, { ...draft, signer, wantsProof, timeoutMs }, deadline);
        if ("answer" in outcome) return outcome.answer;
        obstacle = outcome.fault;
        const step = wantsProof ? stepAfter(outcome.fault) : undefined;
        wantsProof = true;
        if (step?.next === "fail") throw step.error;
        if (step?.next === "replace") replaces = step.earlier;
        if (step?.next === "learn_time") this.#clock = undefined;
        if (step?.next === "change_signer" && !(await question.party.discard(signer))) {
          throw new CallError("signed_out", outcome.fault);
        }
      } catch (error) {
        if (error instanceof CallError) throw error;
        obstacle = error;
      }
      const pauseMs = backoffMs(failures) + (obstacle instanceof Unavailable ? obstacle.retryAfterMs : 0);
      await pause(Math.min(pauseMs, deadline.leftMs), deadline.signal);
    }
    const cause: unknown = deadline.signal.aborted ? deadline.signal.reason : obstacle;
    throw new CallError("unknown", `no answer through ${this.gateway.url.href}: ${messageOf(cause)}`, {
      cause,
    });
  }

  async status(party: Party, deadline: Deadline): Promise<Standing> {
    const question = { party, isTimeless: true, draft: () => ({ content: content.status() }) };
    const standing = readStanding(await this.ask(question, deadline));
    this.#clock = new AgreedClock(standing.timeMs);
    return standing;
  }

  async #nowMs(party: Party, deadline: Deadline): Promise<number> {
    return this.#clock && !this.#clock.mayLag
      ? this.#clock.nowMs
      : (await this.status(party, deadline)).timeMs;
  }

  async #attempt({ carry = this.#send }: Question, attempt: Attempt, { signal }: Deadline): Promise<Outcome> {
    const { signer, wantsProof, timeoutMs } = attempt;
    const envelope = writeEnvelope({
      ...attempt,
      service: this.verifier.service.id,
      sender: signer,
      nonce: random(16),
    });
    const sealed = await seal(envelope, signer);
    const connection = new AbortController();
    const timer = setTimeout(() => connection.abort(new Error("the gateway stays silent")), timeoutMs);
    const bound = await carry(sealed, AbortSignal.any([signal, connection.signal])).finally(() =>
      clearTimeout(timer),
    );
    return wantsProof ? this.verifier.verify(bound, questionOf(envelope)) : bound.outcome;
  }

  readonly #send: Carrier = async (sealed, signal) =>
    Reader.all(await this.gateway.send(sealed, signal), readBound);
}

export interface Question {
  party: Party;
  draft(situation: Situation): Draft;
  /** With `false`, an answer is taken on trust. A fault is still asked for again, with a proof. */
  wantsProof?: boolean;
  /** The service ignores its `not_after`. */
  isTimeless?: boolean;
  carry?: Carrier;
}

export type Carrier = (sealed: Uint8Array, signal: AbortSignal) => Promise<Bound>;

/** The sender of a question. Its key can change between attempts. */
export interface Party {
  readonly signer: Signer;
  /** The id that owns its idempotency keys. */
  readonly caller: string;
  /** Gives up a key without a login. Resolves to whether the party has another key. */
  discard(signer: Signer): Promise<boolean>;
}

export interface Situation {
  caller: string;
  nowMs: number;
  /** Follows from the deadline. It holds unless the draft has its own. */
  notAfterMs: number;
  replaces: CommandId | undefined;
}

export interface Draft {
  content: Uint8Array;
  notAfterMs?: number;
}

type Attempt = Required<Draft> & { signer: Signer; wantsProof: boolean; timeoutMs: number };

/** A party with one key, for questions about that key. */
export function only(signer: Signer): Party {
  return { signer, caller: "", discard: () => Promise.resolve(false) };
}
