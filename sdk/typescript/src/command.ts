// The declaration of a command, and the way of its arguments and its result through their schemas.

import type { Components } from "./components.js";
import { checkText } from "./encoding.js";
import { Refusal } from "./errors.js";
import { plainCopy } from "./fields.js";
import type * as wire from "./generated/smrcloud/v1/application.js";
import { type AnyHandler, bindArguments, type CommandJob, endWith } from "./handler.js";
import { jsonSchemaOf } from "./json-schema.js";
import { readValue, writeResult } from "./json.js";
import { parseExactly } from "./number.js";
import {
  check,
  checkParsed,
  type DescribedSchema,
  type Direction,
  type JsonSchema,
  mismatchOf,
} from "./schema.js";
import { type Allow, declareAllow } from "./user.js";

export interface CommandOptions {
  /** Clients that may only read may give this command. It fails if it writes or starts another one. */
  readsOnly?: boolean;
  /** The command frees space, or takes none. It still runs while the state exceeds `state_bytes_max`. */
  freesSpace?: boolean;
  /** Only timers and other commands may give this command. */
  private?: boolean;
  /** The visitors from the web that may give this command. Without it, the web cannot reach it. */
  allow?: Allow;
  /** For `help` and the OpenAPI document. Its first line is a summary. */
  description?: string;
}

export interface TypedOptions<Input, Result> extends CommandOptions {
  /** An object with a field for each argument. If the usage is only the verb, the fields give the rest. */
  input?: DescribedSchema<unknown, Input>;
  /** The result. It is sent as JSON, unless it is bytes. */
  output?: DescribedSchema<Result, unknown>;
  /** Each number reaches `input` as an `ExactNumber`. Otherwise only one that a `number` would round does. */
  exactNumbers?: boolean;
}

type Options = TypedOptions<unknown, unknown>;

export function declareCommand(usage: string, options: Options, components: Components): wire.Command {
  const [verb = "", ...words] = checkText(usage).trim().split(/\s+/);
  const describe = (direction: Direction) => {
    const schema = options[direction];
    const suffix = direction === "input" ? "Input" : "Output";
    return schema && components.add(jsonSchemaOf(schema, direction, options), verb + suffix, suffix);
  };
  try {
    const [input, output] = [describe("input"), describe("output")];
    const bound = input && bindFields(words, input, components);
    return {
      usage: bound ? [verb, ...bound.map(({ word }) => word)].join(" ") : usage,
      parameters: bound?.map(({ name, schema }) => ({ name, schema: JSON.stringify(schema) })) ?? [],
      resultSchema: output && components.resolve(output).format !== "binary" ? JSON.stringify(output) : "",
      readsOnly: options.readsOnly ?? false,
      freesSpace: options.freesSpace ?? false,
      isPrivate: options.private ?? false,
      allow: declareAllow(options.allow),
      description: checkText(options.description ?? ""),
    };
  } catch (cause) {
    throw new TypeError(`command "${usage}": ${(cause as Error).message}`, { cause });
  }
}

export function commandJob(
  { usage, resultSchema }: Pick<wire.Command, "usage" | "resultSchema">,
  { input, output, exactNumbers }: Options,
  handler: AnyHandler,
): CommandJob {
  const [withWords, parse] = [bindArguments(usage, handler), exactNumbers ? parseExactly : readValue];
  const decode = (start: wire.Start) =>
    input && checkParsed(input, parse(start.typedArguments || "{}"), refuse);
  return {
    decode,
    perform: input
      ? (ctx, start) => handler(ctx, decode(start))
      : (ctx, start) => withWords(ctx, start.arguments),
    end(value) {
      if (!output) return endWith(value);
      const result = checkResult(output, value);
      // Without a declared schema, the output is bytes.
      return resultSchema ? { result: writeResult(result) } : endWith(result);
    },
  };
}

function refuse(path: string, message: string): Refusal {
  return new Refusal(path ? `argument \`${path}\`: ${message}` : message);
}

function checkResult(output: DescribedSchema, value: unknown): unknown {
  const fail = mismatchOf("the result");
  try {
    return check(output, value, fail);
  } catch {
    // `z.record` looks at the symbols that hold unknown fields.
    return check(output, plainCopy(value), fail);
  }
}

/** A field for each word: `SHOW_ID` is `showId`. Without words, the required fields and then the others. */
function bindFields(words: string[], input: JsonSchema, components: Components) {
  const { type, properties, required = [] } = components.resolve(input) as ObjectSchema;
  if (type !== "object" || !properties) throw new TypeError("input must be an object with fixed fields");
  const fields = Object.entries(properties).map(([name, schema]) => {
    const word = name
      .replace(/([a-z\d])([A-Z])/g, "$1_$2")
      .replace(/[\s[\].]/g, "_")
      .toUpperCase();
    const isRequired = required.includes(name);
    return { name, schema, isRequired, word: isRequired ? word : `[${word}]` };
  });
  if (words.length === 0) return fields.toSorted((a, b) => Number(b.isRequired) - Number(a.isRequired));

  const letters = (text: string) => text.replace(/[[\]._-]/g, "").toLowerCase();
  const bound = words.map((word) => {
    const field = fields.find(({ name }) => letters(name) === letters(word));
    if (!field) throw new TypeError(`input has no field for ${word}`);
    if (word.includes("...")) {
      const { items } = components.resolve(field.schema);
      if (!items) throw new TypeError(`${word} repeats, so field ${field.name} must be an array`);
      return { ...field, word, schema: items as JsonSchema };
    }
    if (word.startsWith("[") && field.isRequired) {
      throw new TypeError(`${word} is optional, but field ${field.name} is required`);
    }
    return { ...field, word };
  });
  const missing = fields.find((field) => !bound.some(({ name }) => name === field.name));
  if (missing) throw new TypeError(`the usage has no word for field ${missing.name}`);
  return bound;
}

interface ObjectSchema {
  type?: unknown;
  properties?: Record<string, JsonSchema>;
  required?: string[];
}
