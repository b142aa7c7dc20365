import { checkText, copyBytes, encodeDuration } from "./encoding.js";
import type { Start } from "./generated/smrcloud/v1/application.js";
import { Random } from "./random.js";
import type { Run } from "./run.js";

/** Time, chance and caller of one command, equal on every replica. Valid until the handler ends. */
export class Context {
  /** @internal */
  readonly run: Run;
  readonly #start: Start;
  #random: Random | undefined;

  /** @internal */
  constructor(run: Run, start: Start) {
    this.run = run;
    this.#start = start;
  }

  /** The agreed time, in ms since 1970. */
  get now(): number {
    return Number(this.#start.nowMs);
  }

  /** The agreed time at which the command entered the log. Unlike `now`, it stays the same after a wait. */
  get decided(): number {
    return Number(this.#start.decidedMs);
  }

  /** The public key of the client, 32 bytes. */
  get caller(): Uint8Array {
    return copyBytes(this.#start.caller);
  }

  get random(): Random {
    this.run.checkTurn();
    return (this.#random ??= new Random(this.#start.seed));
  }

  /** A UUID of version 4, drawn from `random`. */
  newId(): string {
    return this.random.uuid();
  }

  /** Starts another command after `delayMs` of agreed time. Its reply is dropped. */
  after(delayMs: number, words: readonly string[]): void {
    this.#spawn(words, encodeDuration("the delay", delayMs));
  }

  /** Starts another command at once. Its reply is dropped. */
  spawn(words: readonly string[]): void {
    this.#spawn(words, undefined);
  }

  #spawn(words: readonly string[], delayMs: bigint | undefined): void {
    this.run.collect({ container: 0, spawn: { words: [...words.values()].map(checkText), delayMs } });
  }
}
