// The functions that an application brings.

import type { Context } from "./context.js";
import { checkText, encodeText } from "./encoding.js";
import type { Start, Step } from "./generated/smrcloud/v1/application.js";
import { writeResult } from "./json.js";
import type { Values } from "./values.js";

/** Text or bytes. Nothing stands for `ok`. */
// eslint-disable-next-line @typescript-eslint/no-invalid-void-type -- for handlers without `return`
export type Reply = string | Uint8Array | void;

/** What a handler without an `output` schema may return. All but a `Reply` is sent as JSON. */
export type AnyResult = Reply | number | bigint | boolean | object | null;

export type Handler<Rest extends unknown[], Result = Reply> = (
  ctx: Context,
  ...rest: Rest
) => Result | Promise<Result>;

export type AnyHandler = Handler<unknown[], unknown>;

/** The parameters for a usage: `A` is a string, `[A]` may be undefined, `A...` and `[A...]` are arrays. */
export type Arguments<Usage extends string> = string extends Usage
  ? Argument[]
  : Usage extends `${string} ${infer Rest}`
    ? [Rest extends `${infer Word} ${string}` ? ArgumentFor<Word> : ArgumentFor<Rest>, ...Arguments<Rest>]
    : [];

export type Argument = string | string[] | undefined;

type ArgumentFor<Word> = Word extends `${string}...${string}`
  ? string[]
  : Word extends `[${string}`
    ? string | undefined
    : string;

/** State that the process keeps itself, behind mutexes. Neither function may be async. */
export interface Memory {
  /** Equal states must give equal bytes. */
  snapshot(): Uint8Array;
  /** Replaces the whole state. */
  restore(snapshot: Uint8Array): undefined;
}

/** The work of a run. `end` turns the awaited value of `perform` into the end of the last step. */
export interface Job {
  perform(ctx: Context, start: Start): unknown;
  end(value: unknown): End;
}

export interface CommandJob extends Job {
  /** Throws what `perform` would throw for the arguments, and does not call the handler. */
  decode(start: Start): unknown;
}

export type End = Partial<Omit<Step, "run" | "operations" | "wantsEarlier">>;

export interface Handlers {
  commands: CommandJob[];
  /** By the index of the container. */
  codecs: Map<number, Pick<Values<unknown>, "decode" | "encodeAgain">>;
  /** By the index of the migration. */
  conversions: Map<number, { forward: Job; reverse: Job | undefined }>;
  fallback?: Handler<[command: Uint8Array], AnyResult>;
  memory?: Memory;
}

/** For a handler without an `output` schema. */
export function endWith(value: unknown): End {
  if (value === undefined) return { reply: encodeText("ok") };
  if (typeof value === "string") return { text: checkText(value) };
  return value instanceof Uint8Array ? { data: value } : { result: writeResult(value) };
}

/** Repeated words stay one array, since a command may have more words than a call may have arguments. */
export function bindArguments(usage: string, handler: AnyHandler): Handler<[words: string[]], unknown> {
  const repeatedAt = usage
    .trim()
    .split(/\s+/)
    .slice(1)
    .findIndex((word) => word.includes("..."));
  if (repeatedAt < 0) return (ctx, words) => handler(ctx, ...words);
  return (ctx, words) => {
    const single = Array.from({ length: repeatedAt }, (_, index) => words[index]);
    return handler(ctx, ...single, words.slice(repeatedAt));
  };
}
