// The functions that an application brings.

import type { Context } from "./context.js";

/** Text or bytes. Nothing stands for `ok`. */
// eslint-disable-next-line @typescript-eslint/no-invalid-void-type -- for handlers without `return`
export type Reply = string | Uint8Array | void;

export type Handler<Rest extends unknown[]> = (ctx: Context, ...rest: Rest) => Reply | Promise<Reply>;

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

export interface Handlers {
  commands: Handler<[words: string[]]>[];
  fallback?: Handler<[command: Uint8Array]>;
  memory?: Memory;
}

/** Repeated words stay one array, since a command may have more words than a call may have arguments. */
export function bindArguments(usage: string, handler: Handler<Argument[]>): Handler<[words: string[]]> {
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
