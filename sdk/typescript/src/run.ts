// One execution of a command, which takes turns with the host.
//
//   running --request--> asking --Result--> running --handler ends--> ended
//                        asking --Abort---> aborted
//
// A handler that continues while its run is asking (Promise.all, a forgotten await) fails its command, even
// if it catches the error. This is the same on every replica: a request leaves the process only after all
// ready promise callbacks have run, so its Result can never overtake them.

import { inspect } from "node:util";

import { encodeReply, typeName } from "./encoding.js";
import { Aborted, LossyWrite, MisuseError, Refusal } from "./errors.js";
import type { Operation, Result } from "./generated/smrcloud/v1/application.js";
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
  #results = 0;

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
    return this.#state.is === "running" ? this.#results : undefined;
  }

  /** Runs the handler and sends its outcome. Never rejects. */
  async execute(handler: () => unknown, endOf: (value: unknown) => End): Promise<void> {
    try {
      this.#end(endOf(await handler()));
    } catch (error) {
      if (this.#mayAct()) this.#endByError(error);
    }
  }

  /** Adds an operation without a Result to the next step. */
  collect(operation: Operation): void {
    this.checkTurn();
    this.#operations.push(operation);
  }

  /** Ends the step with an operation that has a Result. */
  request(operation: Operation): Promise<Result> {
    this.collect(operation);
    return new Promise((resolve, reject) => {
      if (this.#send({})) this.#state = { is: "asking", resolve, reject };
      else reject(new Aborted());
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
      this.#endByError(state.overlap);
      state.reject(new Aborted());
    } else {
      state.resolve(result);
    }
  }

  abort(): void {
    if (this.#state.is === "asking") this.#state.reject(new Aborted());
    this.#close("aborted");
  }

  #mayAct(): boolean {
    if (this.#state.is === "asking") noteOverlap(this.#state);
    return this.#state.is === "running";
  }

  #endByError(error: unknown): void {
    const isRefusal = error instanceof Refusal && error.message.isWellFormed();
    this.#end(isRefusal ? { reply: encodeReply(`error: ${error.message}`) } : failureOf(error));
  }

  #end(end: End): void {
    if (this.#mayAct() && this.#send(end)) this.#close("ended");
  }

  /** Returns false if the step does not fit into a message. The command has failed then. */
  #send(end: End): boolean {
    try {
      this.#outbox.send({
        steps: [{ run: this.#id, operations: this.#operations, failureType: "", ...end }],
      });
      this.#operations = [];
      return true;
    } catch (error) {
      this.#outbox.send({ steps: [{ run: this.#id, operations: [], ...failureOf(error) }] });
      this.#close("aborted");
      return false;
    }
  }

  #close(is: "aborted" | "ended"): void {
    this.#state = { is };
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

interface Asking {
  is: "asking";
  resolve(result: Result): void;
  reject(error: Error): void;
  /** Set if the handler continued meanwhile. The failure has to wait for the run's next turn. */
  overlap?: MisuseError;
}

function noteOverlap(asking: Asking): MisuseError {
  return (asking.overlap ??= new MisuseError(
    "the command continued before its last request was answered: await each request before the next call, " +
      "write `return await` under a lock, and use lockEach in place of Promise.all",
  ));
}
