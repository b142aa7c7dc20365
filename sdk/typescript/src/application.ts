import assert from "node:assert";

import { keepConsoleLocal } from "./agreed.js";
import { commandJob, type CommandOptions, declareCommand, type TypedOptions } from "./command.js";
import { Components } from "./components.js";
import { Cell, Counter, Mutex, Sequence, Stream } from "./containers.js";
import { bytesCodec, checkInteger, checkText, type Codec, encodeDuration, withoutNull } from "./encoding.js";
import { MisuseError } from "./errors.js";
import {
  type Command,
  type Container,
  Container_Kind as Kind,
  type Migration,
} from "./generated/smrcloud/v1/application.js";
import type { AnyHandler, AnyResult, Arguments, Handler, Handlers, Memory } from "./handler.js";
import { jsonSchemaOf } from "./json-schema.js";
import type { JsonOptions } from "./json.js";
import { liveFor } from "./lifetime.js";
import { type Conversion, conversionJob, type JsonConversion } from "./migration.js";
import { describeRow } from "./row-schema.js";
import { isDescribed, type Schema } from "./schema.js";
import { attach } from "./stream.js";
import { Table } from "./table.js";
import { keepUnknownInClones } from "./unknown-fields.js";
import { type Allow, declareAllow } from "./user.js";
import { type Owner, Values } from "./values.js";

const WITHOUT_HOST = `This is an SMRCloud application. Try it with: smrcloud try -- node FILE
To deploy it, name its command in a description: smrcloud up DESCRIPTION`;

const PROTOCOL_VERSION = 6;

/** A host without one of them may replay a log whose commands gave other results. */
const RULES = ["deterministic", "strict", "keep-fields"];
const WITHOUT_RULES = `this SDK needs a release that is deterministic and strict, and this one is not: release the \
program with the current smrcloud, or install the SDK with which it was released`;

/** The containers and commands of a service. Declare the same ones at each start, then call `run`. */
export class Application {
  readonly #name: string;
  readonly #atomic: boolean | undefined;
  readonly #commands: Command[] = [];
  readonly #containers: Container[] = [];
  readonly #migrations: Migration[] = [];
  readonly #components = new Components();
  readonly #handlers: Handlers = { commands: [], codecs: new Map(), conversions: new Map() };
  /** By container. They are described at the start, since one may refer to a later constant. */
  readonly #rowSchemas = new Map<number, Schema | undefined>();
  #readsSamples = false;
  #hasStarted = false;

  constructor(name: string, { atomic }: ApplicationOptions = {}) {
    this.#name = checkText(name);
    this.#atomic = atomic;
  }

  /** A table of JSON values other than null. Only a `schema` checks them against `Value`. */
  table<Value>(name: string, options: ContainerOptions<Value> = {}): Table<Value> {
    const { index, codec } = this.#declareJson("table", { name, kind: Kind.TABLE }, options);
    this.#rowSchemas.set(index, options.schema);
    return new Table(index, withoutNull(codec), () => this.#editable(index), options.schema);
  }

  bytesTable(name: string): Table<Uint8Array> {
    const index = this.#declare({ name, kind: Kind.TABLE, json: false });
    return new Table(index, bytesCodec, () => this.#editable(index));
  }

  /** One JSON value, which is `first` until a command sets it. */
  cell<Value>(name: string, first: Value, options: ContainerOptions<Value> = {}): Cell<Value> {
    const { index, codec } = this.#declareJson("cell", { name, kind: Kind.CELL }, options);
    return new Cell(index, codec, first);
  }

  /** Events of an atomic application, with JSON values as in a table. */
  stream<Value>(name: string, options: StreamOptions<Value> = {}): Stream<Value> {
    const { readable = false, untilAcknowledged = false, dropsUnacknowledged = false } = options;
    const { bytesMax: most, ageMaxMs } = options;
    const bytesMax = most === undefined ? undefined : BigInt(checkInteger("bytesMax", most));
    const ageMsMax = ageMaxMs === undefined ? undefined : encodeDuration("ageMaxMs", ageMaxMs);
    const limits = { untilAcknowledged, dropsUnacknowledged, bytesMax, ageMsMax };
    const stream = { readable, ...limits, ...this.#expose(name, options) };
    const { index, codec } = this.#declareJson("stream", { name, kind: Kind.STREAM, stream }, options);
    return new Stream(index, codec);
  }

  counter(name: string): Counter {
    return new Counter(this.#declare({ name, kind: Kind.COUNTER, json: false }));
  }

  /** Declares numbers with gaps. They continue a counter that had this name. */
  sequence(name: string): Sequence {
    return new Sequence(this.#declare({ name, kind: Kind.COUNTER, json: false, hasGaps: true }));
  }

  mutex(name: string): Mutex {
    return new Mutex(this.#declare({ name, kind: Kind.MUTEX, json: false }));
  }

  /** Declares a command by its usage, such as `book SLOT PATIENT`, `list [DOCTOR]` or `tag SLOT WORD...`. */
  command<Usage extends string>(usage: Usage, handler: Handler<Arguments<Usage>, AnyResult>): void;
  /** With `input`, the handler gets one object with the checked arguments. */
  command<Input, Result = AnyResult>(
    usage: string,
    options: TypedOptions<Input, Result> & { input: object },
    handler: Handler<[input: Input], NoInfer<Result>>,
  ): void;
  command<Usage extends string, Result = AnyResult>(
    usage: Usage,
    options: CommandOptions & Pick<TypedOptions<never, Result>, "output" | "exactNumbers">,
    handler: Handler<Arguments<Usage>, NoInfer<Result>>,
  ): void;
  command(usage: string, ...rest: [unknown] | [TypedOptions<unknown, unknown>, unknown]): void {
    this.#checkNotStarted();
    const [options, handler] = rest.length === 1 ? [{}, rest[0]] : rest;
    if (typeof handler !== "function")
      throw new TypeError(`the last argument for "${usage}" must be its handler`);
    const declared = declareCommand(usage, options, this.#components);
    this.#commands.push(declared);
    this.#handlers.commands.push(commandJob(declared, options, handler as AnyHandler));
    this.#readsSamples ||= options.input !== undefined;
  }

  /** Handles the commands without a declared verb. Without a fallback, the host refuses them. */
  fallback(handler: Handler<[command: Uint8Array], AnyResult>): void {
    this.#checkNotStarted();
    if (this.#handlers.fallback) throw new MisuseError(`${this.#name} has a fallback already`);
    this.#handlers.fallback = handler;
  }

  /** Keeps the state in this process. The application is then not atomic, and may have only mutexes. */
  memory(memory: Memory): void {
    this.#checkNotStarted();
    if (this.#handlers.memory) throw new MisuseError(`${this.#name} has a memory already`);
    this.#handlers.memory = memory;
  }

  /**
   * Declares a migration that removes a container. No release can go back across it. Each migration runs
   * once, when the first release that has its name begins. Declare the oldest first.
   */
  drop(migration: string, container: string): void {
    this.#migrate({ name: migration, drop: checkText(container) });
  }

  /** Declares a migration that gives a container another name. */
  rename(migration: string, from: string, to: string): void {
    this.#migrate({ name: migration, rename: { from: checkText(from), to: checkText(to) } });
  }

  /** Declares a migration that replaces each value of a JSON table, or the value of a cell. */
  convert<Old, New>(migration: string, container: string, conversion: JsonConversion<Old, New>): void {
    const owner = { kind: "migration", name: migration } as const;
    // A reverse first runs at a rollback, when it is too late to correct it. So it only warns.
    const from = new Values(owner, { ...conversion, schema: conversion.from }, "warned");
    const to = new Values(owner, { ...conversion, schema: conversion.to });
    this.#convert(migration, { container, json: true }, conversion, { from, to });
  }

  /** As `convert`, for a table of bytes. */
  convertBytes(migration: string, container: string, conversion: Conversion<Uint8Array, Uint8Array>): void {
    this.#convert(migration, { container, json: false }, conversion, { from: bytesCodec, to: bytesCodec });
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
    const named = process.env.SMRCLOUD_RULES?.split(",") ?? [];
    if (!RULES.every((rule) => named.includes(rule))) {
      console.error(WITHOUT_RULES);
      process.exit(1);
    }
    const declaration = {
      version: PROTOCOL_VERSION,
      token,
      name: this.#name,
      commands: this.#commands,
      containers: this.#containers.map((each, index) => ({
        ...each,
        rowSchema: describeRow(this.#rowSchemas.get(index)),
      })),
      hasFallback: this.#handlers.fallback !== undefined,
      ownMemory: this.#handlers.memory !== undefined,
      atomic: this.#isAtomic,
      schemas: Object.fromEntries(this.#components.schemas),
      migrations: this.#migrations,
      readsSamples: this.#readsSamples,
      keepsFields: true,
    };
    keepConsoleLocal();
    keepUnknownInClones();
    await liveFor((stop) => attach(address, declaration, this.#handlers, stop));
  }

  get #isAtomic(): boolean {
    return this.#atomic ?? !this.#handlers.memory;
  }

  #expose(stream: string, options: StreamOptions<unknown>) {
    try {
      const [allow, { schema }] = [declareAllow(options.allow), options];
      if (!allow || !schema || !isDescribed(schema)) return { allow };
      // An event is stored as it was appended, so it is an input of its schema.
      const event = this.#components.add(jsonSchemaOf(schema, "input", options), `${stream}Event`, "Event");
      return { allow, eventSchema: JSON.stringify(event) };
    } catch (cause) {
      throw new TypeError(`stream "${stream}": ${(cause as Error).message}`, { cause });
    }
  }

  #declareJson<Value>(
    kind: Owner["kind"],
    container: Omit<Container, "json" | "indexes">,
    options: ContainerOptions<Value>,
  ) {
    const index = this.#declare({ ...container, json: true });
    const codec = new Values({ kind, name: container.name }, options);
    this.#handlers.codecs.set(index, codec);
    this.#readsSamples ||= options.schema !== undefined;
    return { index, codec };
  }

  #convert<Old, New>(
    name: string,
    { container, json }: { container: string; json: boolean },
    { forward, reverse }: Conversion<Old, New>,
    { from, to }: { from: Codec<Old>; to: Codec<New> },
  ): void {
    if (typeof forward !== "function") throw new TypeError(`migration "${name}" needs a function forward`);
    const convert = { container: checkText(container), json, hasReverse: reverse !== undefined };
    this.#handlers.conversions.set(this.#migrate({ name, convert }), {
      forward: conversionJob(forward, { from, to }),
      reverse: reverse && conversionJob(reverse, { from: to, to: from }),
    });
  }

  #migrate(migration: Migration): number {
    this.#checkNotStarted();
    checkText(migration.name);
    return this.#migrations.push(migration) - 1;
  }

  #declare(container: Omit<Container, "indexes">): number {
    this.#checkNotStarted();
    checkText(container.name);
    return this.#containers.push({ ...container, indexes: [] }) - 1;
  }

  #editable(container: number): Container {
    this.#checkNotStarted();
    return this.#containers[container] ?? assert.fail(`container ${container} is not declared`);
  }

  #checkNotStarted(): void {
    if (this.#hasStarted) throw new MisuseError(`${this.#name} runs already: call run() once, and last`);
  }
}

export interface ApplicationOptions {
  /**
   * Whether each command is a transaction, as it is by default unless the application has a `memory`. Reads
   * and writes lock their keys until the command ends, and a refusal or an exception has no effect. A handler
   * may be unwound and started again, so it must change nothing but containers. With `false`, commands take
   * their own locks, and each write stays at once.
   */
  atomic?: boolean;
}

export interface ContainerOptions<Value> extends JsonOptions {
  /** Checks each value that is read or written. The rehearsal of a release reads stored values with it. */
  schema?: Schema<unknown, Value>;
}

export interface StreamOptions<Value> extends JsonOptions {
  /** Checks each value that is appended. */
  schema?: Schema<unknown, Value>;
  /** Whether clients may subscribe to the stream, and consume it. */
  readable?: boolean;
  /** The visitors from the web that may subscribe. It makes the stream readable. */
  allow?: Allow;
  /** An event also stays until there is a consumer. */
  untilAcknowledged?: boolean;
  /** `bytesMax` and `ageMaxMs` also drop events that a consumer has not acknowledged. */
  dropsUnacknowledged?: boolean;
  /**
   * Beyond it, the oldest events are dropped. If a consumer awaits them, appends are refused.
   * The default is 16 MiB.
   */
  bytesMax?: number;
  /** Older events are dropped, unless they wait for an acknowledgement. At least 1,000. */
  ageMaxMs?: number;
}
