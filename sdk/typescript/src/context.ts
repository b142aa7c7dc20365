import { checkText, copyBytes, encodeDuration, encodeLimit } from "./encoding.js";
import { Refusal } from "./errors.js";
import type { Start } from "./generated/smrcloud/v1/application.js";
import { readValue, writeValue } from "./json.js";
import { Random } from "./random.js";
import type { Run } from "./run.js";
import { SIGN_IN_FIRST, type User } from "./user.js";

/** Time, chance and caller of one command, equal on every replica. Valid until the handler ends. */
export class Context {
  /** @internal */
  readonly run: Run;
  readonly #start: Start;
  #origin: Pick<Start, "seed">;
  #random: Random | undefined;

  /** @internal */
  constructor(run: Run, start: Start) {
    this.run = run;
    this.#start = start;
    this.#origin = start;
  }

  /** @internal Starts the random numbers again. Their first use reads the seed. */
  reseed(origin: Pick<Start, "seed">): void {
    this.#origin = origin;
    this.#random = undefined;
  }

  /** The agreed time, in ms since 1970. */
  get now(): number {
    return Number(this.#start.nowMs);
  }

  /** The agreed time at which the command entered the log. Unlike `now`, it stays the same after a wait. */
  get decided(): number {
    return Number(this.#start.decidedMs);
  }

  /** The public key of the client, or the id of a visitor from the web. 32 bytes. */
  get caller(): Uint8Array {
    return copyBytes(this.#start.caller);
  }

  /** Undefined for an anonymous visitor, a timer, and a client with a key of its own. */
  get user(): User | undefined {
    if (!this.#start.user) return undefined;
    const { id, roles, claims } = this.#start.user;
    return { id: copyBytes(id), roles: [...roles], claims: readValue(claims) as User["claims"] };
  }

  /** The user. Throws a `Refusal` without one. */
  requireUser(): User {
    const { user } = this;
    if (!user) throw new Refusal(SIGN_IN_FIRST);
    return user;
  }

  get random(): Random {
    this.run.checkTurn();
    return (this.#random ??= new Random(this.#origin.seed));
  }

  /** A UUID of version 4, drawn from `random`. */
  newId(): string {
    return this.random.uuid();
  }

  /**
   * Starts another command at once. Its reply is dropped. The words are its verb and its arguments, as text
   * or as JSON values. `undefined` at the end stands for an optional argument that is not given.
   */
  spawn(words: readonly unknown[]): void {
    this.run.collect({ container: 0, spawn: encodeWords(words) });
  }

  /** As `spawn`, after `delayMs` of agreed time. */
  after(delayMs: number, words: readonly unknown[]): void {
    this.run.collect({ container: 0, spawn: delayed(delayMs, words) });
  }

  /** As `after`, under a name that all commands share. Replaces a timer with that name. */
  setTimer(name: string, delayMs: number, words: readonly unknown[]): void {
    this.run.collect({ container: 0, setTimer: { name: checkText(name), ...delayed(delayMs, words) } });
  }

  /** Resolves to whether there was such a timer. */
  async cancelTimer(name: string): Promise<boolean> {
    const { count } = await this.run.request({ container: 0, cancelTimer: checkText(name) });
    return count === 1n;
  }

  /** The pending timers whose names begin with `prefix`, sorted by name. */
  async timers({ prefix = "", limit }: TimerRange = {}): Promise<Timer[]> {
    const listTimers = { prefix: checkText(prefix), limit: encodeLimit(limit) };
    const { timers } = await this.run.request({ container: 0, listTimers });
    return timers.map(({ name, dueMs, words }) => ({ name, due: Number(dueMs), words }));
  }
}

export interface TimerRange {
  prefix?: string | undefined;
  limit?: number | undefined;
}

/** A pending command with a name. */
export interface Timer {
  name: string;
  /** The agreed time at which the command starts, in ms since 1970. */
  due: number;
  /** An argument that is not text is JSON here. */
  words: string[];
}

function delayed(delayMs: number, words: readonly unknown[]) {
  return { delayMs: encodeDuration("the delay", delayMs), ...encodeWords(words) };
}

function encodeWords(words: readonly unknown[]) {
  // A date is text, so that a command without a schema gets it without quotes.
  const all = [...words.values()].map((word) => (word instanceof Date ? readValue(writeValue(word)) : word));
  const given = all.slice(0, all.findLastIndex((word) => word !== undefined) + 1);
  const values = given.map((word) => (typeof word === "string" ? checkText(word) : writeValue(word)));
  return { words: values, jsonWords: [...given.keys()].filter((index) => typeof given[index] !== "string") };
}
