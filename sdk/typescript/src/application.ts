import { Cell, Counter, Mutex } from "./containers.js";
import { bytesCodec, checkText, withoutNull } from "./encoding.js";
import { MisuseError } from "./errors.js";
import { type Command, type Container, Container_Kind as Kind } from "./generated/smrcloud/v1/application.js";
import {
  type Argument,
  type Arguments,
  bindArguments,
  type Handler,
  type Handlers,
  type Memory,
} from "./handler.js";
import { jsonCodec, type JsonOptions } from "./json.js";
import { liveFor } from "./lifetime.js";
import { attach } from "./stream.js";
import { Table } from "./table.js";

const PROTOCOL_VERSION = 1;
/** A host that would ignore `atomic` refuses this version. */
const ATOMIC_PROTOCOL_VERSION = 2;

const WITHOUT_HOST = `This is an SMRCloud application. Try it with: smrcloud try -- node FILE
To deploy it, name its command in a description: smrcloud up DESCRIPTION`;

/** The containers and commands of a service. Declare the same ones at each start, then call `run`. */
export class Application {
  readonly #name: string;
  readonly #isAtomic: boolean;
  readonly #commands: Command[] = [];
  readonly #containers: Container[] = [];
  readonly #handlers: Handlers = { commands: [] };
  #hasStarted = false;

  constructor(name: string, { atomic = false }: ApplicationOptions = {}) {
    this.#name = checkText(name);
    this.#isAtomic = atomic;
  }

  /** A table of JSON values other than null. Stored values are not checked against `Value`. */
  table<Value>(name: string, options?: JsonOptions): Table<Value> {
    const codec = withoutNull(jsonCodec<Value>(options));
    return new Table(this.#declare({ name, kind: Kind.TABLE, json: true }), codec);
  }

  bytesTable(name: string): Table<Uint8Array> {
    return new Table(this.#declare({ name, kind: Kind.TABLE, json: false }), bytesCodec);
  }

  /** One JSON value, which is `first` until a command sets it. */
  cell<Value>(name: string, first: Value, options?: JsonOptions): Cell<Value> {
    return new Cell(this.#declare({ name, kind: Kind.CELL, json: true }), jsonCodec<Value>(options), first);
  }

  counter(name: string): Counter {
    return new Counter(this.#declare({ name, kind: Kind.COUNTER, json: false }));
  }

  mutex(name: string): Mutex {
    return new Mutex(this.#declare({ name, kind: Kind.MUTEX, json: false }));
  }

  /** Declares a command by its usage, such as `book SLOT PATIENT`, `list [DOCTOR]` or `tag SLOT WORD...`. */
  command<Usage extends string>(usage: Usage, handler: Handler<Arguments<Usage>>): void;
  command<Usage extends string>(
    usage: Usage,
    options: CommandOptions,
    handler: Handler<Arguments<Usage>>,
  ): void;
  command(usage: string, ...rest: [Handler<Argument[]>] | [CommandOptions, Handler<Argument[]>]): void {
    this.#checkNotStarted();
    const [{ readsOnly = false, freesSpace = false }, handler] = rest.length === 1 ? [{}, rest[0]] : rest;
    if (typeof handler !== "function")
      throw new TypeError(`the last argument for "${usage}" must be its handler`);
    this.#commands.push({ usage: checkText(usage), readsOnly, freesSpace });
    this.#handlers.commands.push(bindArguments(usage, handler));
  }

  /** Handles the commands without a declared verb. Without a fallback, the host refuses them. */
  fallback(handler: Handler<[command: Uint8Array]>): void {
    this.#checkNotStarted();
    if (this.#handlers.fallback) throw new MisuseError(`${this.#name} has a fallback already`);
    this.#handlers.fallback = handler;
  }

  /** Keeps the state in this process. The application must not be atomic, and may have only mutexes. */
  memory(memory: Memory): void {
    this.#checkNotStarted();
    if (this.#handlers.memory) throw new MisuseError(`${this.#name} has a memory already`);
    this.#handlers.memory = memory;
  }

  /**
   * Executes commands until the host ends the stream or SIGTERM arrives. The process then has two seconds
   * for its clean-up. If no host has started the process, it exits with code 2.
   */
  async run(): Promise<void> {
    this.#checkNotStarted();
    this.#hasStarted = true;
    const { SMRCLOUD_HOST: address, SMRCLOUD_TOKEN: token = "" } = process.env;
    if (!address) {
      console.error(WITHOUT_HOST);
      process.exit(2);
    }
    const declaration = {
      version: this.#isAtomic ? ATOMIC_PROTOCOL_VERSION : PROTOCOL_VERSION,
      token,
      name: this.#name,
      commands: this.#commands,
      containers: this.#containers,
      hasFallback: this.#handlers.fallback !== undefined,
      ownMemory: this.#handlers.memory !== undefined,
      atomic: this.#isAtomic,
    };
    await liveFor((stop) => attach(address, declaration, this.#handlers, stop));
  }

  #declare(container: Container): number {
    this.#checkNotStarted();
    checkText(container.name);
    return this.#containers.push(container) - 1;
  }

  #checkNotStarted(): void {
    if (this.#hasStarted) throw new MisuseError(`${this.#name} runs already: call run() once, and last`);
  }
}

export interface ApplicationOptions {
  /**
   * Each command is a transaction. Reads and writes lock their keys until the command ends, and a refusal or
   * an exception has no effect. A handler may be unwound and started again, so it must change nothing but
   * containers.
   */
  atomic?: boolean;
}

export interface CommandOptions {
  /** Clients that may only read may give this command. It fails if it writes or starts another one. */
  readsOnly?: boolean;
  /** The command frees space, or takes none. It still runs while the state exceeds `state_bytes_max`. */
  freesSpace?: boolean;
}
