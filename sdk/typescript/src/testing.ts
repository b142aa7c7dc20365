/// <reference lib="esnext.disposable" preserve="true" />

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { createInterface } from "node:readline";

import { checkInteger, checkText } from "./encoding.js";
import { Refusal } from "./errors.js";
import { readValue, writeValue } from "./json.js";
import { checkParsed, mismatchOf, type Schema } from "./schema.js";
import type { User } from "./user.js";

const REFUSAL = "error: ";
const MAX_CLIENT = 255;
const MAX_LOG_CHARACTERS = 16_384;

/**
 * An application under `smrcloud try`, which runs it in two processes and compares them. Every method rejects
 * with a `DifferenceError` if they differ. `smrcloud` comes from $SMRCLOUD or PATH.
 */
export class Service implements AsyncDisposable {
  readonly #process: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string>;
  readonly #closed: Promise<unknown>;
  readonly #woken: Outcome[] = [];
  readonly #parked: Parked[] = [];
  #events: Appended[] = [];
  #interleaves = false;
  #log = "";

  /** @param command The command line of the application, such as `["node", "clinic.ts"]`. */
  constructor(command: readonly string[]) {
    this.#process = spawn(process.env.SMRCLOUD ?? "smrcloud", ["try", "--json", "--", ...command]);
    this.#lines = createInterface(this.#process.stdout)[Symbol.asyncIterator]();
    this.#closed = new Promise((resolve) => this.#process.once("close", resolve));
    this.#process.on("error", (error) =>
      this.#note(`${error.message}: put smrcloud on PATH, or set SMRCLOUD\n`),
    );
    this.#process.stdin.on("error", (error) => this.#note(`${error.message}\n`));
    this.#process.stderr.setEncoding("utf8").on("data", (text: string) => this.#note(text));
  }

  /** The latest output of the application, with the exceptions of failed commands. Complete after `close`. */
  get log(): string {
    return this.#log;
  }

  /** The reply, or `undefined` if the command waits. Rejects with a `FaultError` if the command fails. */
  async call(command: readonly string[] | Uint8Array): Promise<string | undefined> {
    const { reply } = await this.#outcome(
      command instanceof Uint8Array
        ? `!hex ${command.toHex()}`
        : `!words ${JSON.stringify(command.map(checkText))}`,
    );
    return reply ?? undefined;
  }

  /** Runs commands side by side. Rejects with an `AnomalyError` if they interfere. */
  async callTogether(commands: readonly (readonly string[])[]): Promise<Outcome[]> {
    if (commands.length === 0) return [];
    const lists = commands.map((words) => words.map(checkText));
    const report = await this.#exchange(`!together ${JSON.stringify(lists)}`);
    return [...report.beside, report].map(outcomeOf);
  }

  /**
   * Also runs each later command beside itself and beside the last ones, on a copy of the state. From now on,
   * every method rejects with an `AnomalyError` if commands interfere.
   */
  async interleave(): Promise<void> {
    this.#interleaves = true;
    await this.#exchange("!interleave");
  }

  /** As `Client.command`. Gives `undefined` if the command waits, and a `FaultError` if it fails. */
  command<Result>(
    verb: string,
    input: object,
    options: { output: Schema<unknown, Result> },
  ): Promise<Result | undefined>;
  command(verb: string, input?: object): Promise<unknown>;
  async command(verb: string, input: object = {}, { output }: { output?: Schema } = {}): Promise<unknown> {
    const { reply, refused, refusalCode } = await this.#outcome(
      `!named ${oneWord(verb)} ${writeValue(input)}`,
    );
    if (reply === null) return undefined;
    if (refused) throw new Refusal(reply.slice(REFUSAL.length), { code: refusalCode });
    return output ? checkParsed(output, readValue(reply), mismatchOf("the result")) : readValue(reply);
  }

  /**
   * Releases the application with these further arguments: its trial, and its migrations or reverses. Rejects
   * with a `ReleaseError` if the current version stays.
   */
  async release(further: readonly string[] = []): Promise<void> {
    const { reply, refused } = await this.#outcome(["!release", ...further.map(oneWord)].join(" "));
    if (refused) throw new ReleaseError(reply?.slice(REFUSAL.length));
  }

  /** Lets agreed time pass, for timers and for waits with a timeout. */
  async passTime(ms: number): Promise<void> {
    await this.#exchange(`!pass ${checkInteger("the time in ms", ms)}`);
  }

  /** Later commands come from this client, 0 to 255. */
  async asClient(client: number): Promise<void> {
    await this.#exchange(`!as ${checkInteger("the client", client, { max: MAX_CLIENT })}`);
  }

  /** Later commands come from this user, so `allow` applies to them. Resolves to the user's id. */
  async asUser(
    name: string,
    { roles = [], claims = {} }: Partial<Omit<User, "id">> = {},
  ): Promise<Uint8Array> {
    return this.#asVisitor(`!user ${writeValue({ name, roles, claims })}`);
  }

  /** Later commands come from this visitor without a login, 0 to 255. Resolves to its `ctx.caller`. */
  async asAnonymous(visitor = 0): Promise<Uint8Array> {
    return this.#asVisitor(`!anonymous ${checkInteger("the visitor", visitor, { max: MAX_CLIENT })}`);
  }

  /** Takes a checkpoint and restores it in new processes. */
  async restore(): Promise<void> {
    await this.#exchange("!restore");
  }

  /** The outcomes of the waiting commands that have ended since the last call of this method. */
  woken(): Outcome[] {
    return this.#woken.splice(0);
  }

  /** The timers and spawned commands that a fault has parked since the last call of this method. */
  parked(): Parked[] {
    return this.#parked.splice(0);
  }

  /** The values that commands have appended to `stream` since the last call for it. */
  events<Value>(stream: string, schema: Schema<unknown, Value>): Value[];
  events(stream: string): unknown[];
  events(stream: string, schema?: Schema): unknown[] {
    const values = this.#events.filter((event) => event.stream === stream).map(({ json }) => readValue(json));
    this.#events = this.#events.filter((event) => event.stream !== stream);
    return schema ? values.map((value) => checkParsed(schema, value, mismatchOf("the event"))) : values;
  }

  async close(): Promise<void> {
    this.#process.stdin.end();
    await this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #asVisitor(directive: string): Promise<Uint8Array> {
    return Buffer.from(checkText((await this.#exchange(directive)).caller), "hex");
  }

  async #outcome(directive: string): Promise<Outcome> {
    const outcome = outcomeOf(await this.#exchange(directive));
    if (outcome.fault !== null) throw new FaultError(`${outcome.fault}\n${this.#log}`.trimEnd());
    return outcome;
  }

  async #exchange(directive: string): Promise<Report> {
    this.#process.stdin.write(`${directive}\n`);
    const line = await this.#lines.next();
    if (line.done) {
      await this.#closed;
      throw new Error(`smrcloud try has ended\n${this.#log}`.trimEnd());
    }
    const report = JSON.parse(line.value) as Report;
    this.#woken.push(...report.woken.map(outcomeOf));
    this.#parked.push(...report.parked);
    for (const event of report.events) this.#events.push(event);
    if (report.differences.length > 0) throw new DifferenceError(report.differences);
    if (this.#interleaves || report.beside.length > 0) {
      for (const doubt of report.undecided) this.#note(`${doubt}\n`);
      const messages = report.anomalies.map(({ message }) => message);
      if (messages.length > 0) throw new AnomalyError(messages.join("\n"));
    }
    return report;
  }

  #note(text: string): void {
    this.#log = (this.#log + text).slice(-MAX_LOG_CHARACTERS);
  }
}

function outcomeOf({ reply, fault, refused, refusal_code: refusalCode }: Reported): Outcome {
  return { reply, fault, ...(refused && { refused }), ...(refusalCode && { refusalCode }) };
}

function oneWord(text: string): string {
  if (/^\S+$/.test(checkText(text))) return text;
  throw new TypeError(`a verb or an argument of a release must be one word, not "${text}"`);
}

/** A command that waits has neither a reply nor a fault. */
export interface Outcome {
  reply: string | null;
  fault: string | null;
  /** Present for a refusal, whose reply is `error: ` and the reason. A result may begin alike. */
  refused?: true;
  refusalCode?: string;
}

export interface Parked {
  name: string | null;
  command: string;
  reason: string;
}

/** The command failed in both processes. */
export class FaultError extends Error {
  override readonly name = "FaultError";
}

/** The trial or a migration failed. The state and the version are unchanged. */
export class ReleaseError extends Error {
  override readonly name = "ReleaseError";
}

/** The application is not deterministic. */
export class DifferenceError extends Error {
  override readonly name = "DifferenceError";

  constructor(readonly differences: readonly string[]) {
    super(differences.join("\n"));
  }
}

/** Commands that ran side by side have lost an update or deadlocked. */
export class AnomalyError extends Error {
  override readonly name = "AnomalyError";
}

interface Appended {
  stream: string;
  json: string;
}

interface Reported extends Pick<Outcome, "reply" | "fault"> {
  refused: boolean;
  refusal_code: string | null;
}

interface Report extends Reported {
  woken: Reported[];
  parked: Parked[];
  events: Appended[];
  /** After `!user` and `!anonymous`. */
  caller?: string;
  beside: Reported[];
  differences: string[];
  anomalies: { message: string }[];
  undecided: string[];
}
