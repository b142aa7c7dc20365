// One execution of a command, which takes turns with the host.
//
//   running --requests--> asking --Result--> running --handler ends--> ended
//                         asking --Abort---> aborted
//
// A step leaves once all ready promise callbacks have run. So the requests of a Promise.all share it, in an
// order that is the same on every replica. A handler that returns before a Result, or continues while its run
// is asking, fails its command, even if it catches the error.

import { inspect } from "node:util";

import { encodeText, typeName } from "./encoding.js";
import { Aborted, LossyWrite, MisuseError, Refusal } from "./errors.js";
import type { Operation, Result, Step } from "./generated/smrcloud/v1/application.js";
import type { End } from "./handler.js";
import type { Outbox } from "./outbox.js";

export class Run {
  /** The values of the locked keys, by container and key. */
  readonly locked = new Map<number, Map<string, Uint8Array | undefined>>();
  readonly #id: bigint;
  readonly #outbox: Outbox;
  readonly #onOver: () => void;
  #operations: Operation[] = [];
  #state: State = { is: "running" };
  /** Those of this step. */
  #requests: Request[] = [];
  #results = 0;
  /** Whether the handler has continued beside a request. */
  #hasBranches = false;
  /** Errors of branches that the handler has not awaited yet. */
  #unhandled: Set<{ reason: unknown }> | undefined;

  constructor(id: bigint, outbox: Outbox, onOver: () => void) {
    this.#id = id;
    this.#outbox = outbox;
    this.#onOver = onOver;
  }

  get isOver(): boolean {
    return this.#state.is === "ended" || this.#state.is === "aborted";
  }

  /** The number of the handler's current turn, or undefined if it is not its turn. */
  get turn(): number | undefined {
    return this.#state.is === "running" && this.#requests.length === 0 ? this.#results : undefined;
  }

  /** Runs the handler and sends its outcome. Never rejects. */
  async execute(handler: () => unknown, endOf: (value: unknown) => End): Promise<void> {
    try {
      const end = endOf(await handler());
      // A branch that was not awaited may be about to write.
      if (this.#hasBranches) this.#outbox.sendLater(() => this.#succeed(end));
      else this.#succeed(end);
    } catch (error) {
      if (this.#mayAct()) this.#endByError(error);
    }
  }

  /** Adds an operation without a Result to the next step. */
  collect(operation: Operation): void {
    this.checkTurn();
    this.#hasBranches ||= this.#requests.length > 0;
    this.#operations.push(operation);
  }

  /** Adds an operation that has a Result. No other branch of the handler comes between it and `next`. */
  request(operation: Operation, next?: Operation): Promise<Result> {
    this.collect(operation);
    const index = this.#operations.length - 1;
    if (next) this.#operations.push(next);
    return new Promise((resolve, reject) => {
      this.#requests.push({ index, resolve, reject });
      if (this.#requests.length === 1) this.#outbox.sendLater(() => this.#ask());
    });
  }

  /** Never throws: it runs while a handler unwinds, and would hide the first error. */
  unlock(container: number): void {
    this.locked.delete(container);
    if (this.#mayAct()) this.#operations.push({ container, unlock: {} });
  }

  /** Throws unless it is the handler's turn. */
  checkTurn(): void {
    switch (this.#state.is) {
      case "running":
        return;
      case "asking":
        throw noteOverlap(this.#state);
      case "aborted":
        throw new Aborted();
      case "ended":
        throw new MisuseError("a context or entry was used after its command had ended");
    }
  }

  resume(result: Result): void {
    const state = this.#state;
    if (state.is !== "asking") return;
    this.#state = { is: "running" };
    this.#results++;
    if (state.overlap) {
      this.#operations = [];
      this.#endByError(state.overlap);
    } else {
      for (const { index, resolve } of this.#requests.splice(0)) resolve(result.earlier[index] ?? result);
    }
  }

  /** Lets the error of a branch end the command at its return, unless the result is called before that. */
  adopt(reason: unknown): (() => void) | undefined {
    if (!this.#hasBranches) return undefined;
    const rejection = { reason };
    const all = (this.#unhandled ??= new Set()).add(rejection);
    return () => all.delete(rejection);
  }

  abort(): void {
    this.#close("aborted");
  }

  /** Sends the operations up to the last request. */
  #ask(): void {
    const last = this.#requests.at(-1);
    if (!last) return;
    const wantsEarlier = this.#requests.length > 1 || undefined;
    if (this.#send(last.index + 1, { wantsEarlier })) this.#state = { is: "asking" };
  }

  #succeed(end: End): void {
    if (!this.#mayAct()) return;
    const [forgotten] = this.#requests;
    if (forgotten) this.#operations.length = forgotten.index + 1;
    const [unhandled] = this.#unhandled ?? [];
    if (unhandled) this.#endByError(unhandled.reason);
    else this.#end(forgotten ? failureOf(overlap()) : end);
  }

  #mayAct(): boolean {
    if (this.#state.is === "asking") noteOverlap(this.#state);
    return this.#state.is === "running";
  }

  #endByError(error: unknown): void {
    const isRefusal = error instanceof Refusal && error.message.isWellFormed();
    this.#end(
      isRefusal
        ? { reply: encodeText(`error: ${error.message}`), refusalCode: error.code }
        : failureOf(error),
    );
  }

  #end(end: End): void {
    if (this.#send(this.#operations.length, end)) this.#close("ended");
  }

  /** Returns false if the step does not fit into a message. The command has failed then. */
  #send(count: number, fields: Partial<Step>): boolean {
    // Steps of one shape are encoded faster.
    const {
      reply,
      result,
      text,
      data,
      converted,
      refusalCode,
      failure,
      failureType = "",
      wantsEarlier,
    } = fields;
    const [run, operations] = [this.#id, this.#operations.splice(0, count)];
    try {
      this.#outbox.send({
        steps: [
          {
            run,
            operations,
            reply,
            result,
            text,
            data,
            converted,
            refusalCode,
            failure,
            failureType,
            wantsEarlier,
          },
        ],
      });
      return true;
    } catch (error) {
      this.#outbox.send({ steps: [{ run, operations: [], ...failureOf(error) }] });
      this.#close("aborted");
      return false;
    }
  }

  #close(is: "aborted" | "ended"): void {
    this.#state = { is };
    for (const { reject } of this.#requests.splice(0)) reject(new Aborted());
    this.#onOver();
  }
}

/** The class names the type, since `name` is `Error` in a subclass that does not set it. */
function failureOf(error: unknown): { failure: string; failureType: string } {
  const type = error instanceof Error ? error.constructor.name : typeName(error);
  // The host passes at most 64 visible ASCII characters to the caller.
  const field = error instanceof LossyWrite && error.field.replace(/[^!-~]/g, "?").slice(-52);
  return { failure: inspect(error), failureType: field ? `LossyWrite(${field})` : type };
}

type State = { is: "running" | "aborted" | "ended" } | Asking;

interface Request {
  /** Of its operation in the step. */
  index: number;
  resolve: (result: Result) => void;
  reject: (error: Error) => void;
}

interface Asking {
  is: "asking";
  /** Set if the handler continued meanwhile. The failure has to wait for the run's next turn. */
  overlap?: MisuseError;
}

function noteOverlap(asking: Asking): MisuseError {
  return (asking.overlap ??= overlap());
}

function overlap(): MisuseError {
  const advice = "await each request, and await no timer or other I/O beside one";
  return new MisuseError(`the command continued before its last request was answered: ${advice}`);
}
