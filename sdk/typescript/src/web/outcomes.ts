// The meaning of an outcome. The texts are replicated behaviour, so they never change.

import { readAnswer, textOf } from "../answer.js";
import { Refusal } from "../errors.js";
import { readValue } from "../json.js";
import { CallError, type ErrorCode, GENERATE_AGAIN } from "./errors.js";
import type { CommandId } from "./wire.js";

export type Step =
  | { next: "wait" | "learn_time" | "change_signer" }
  | { next: "replace"; earlier: CommandId }
  | { next: "fail"; error: CallError };

const FREED =
  /^the idempotency key is free again; the command was not executed, and may replace (\d+)\/(\d+)$/;

const PASSING = [
  ["denied clock: ", "learn_time"],
  ["denied signed_out: ", "change_signer"],
  ["denied later: ", "wait"],
  ["the command was not executed, and may be repeated later: ", "wait"],
  ["the command expired: ", "wait"],
] as const;

const FAULTS: [string, ErrorCode][] = [
  ["denied invalid: ", "invalid"],
  ["denied token: ", "sign_in"],
  ["denied limit: ", "full"],
  ["denied lost: ", "lost"],
  ["the idempotency key belongs to another command", "invalid"],
  ["this client's idempotency keys fill", "full"],
  ["the state exceeds `state_bytes_max`", "full"],
  ["this client may only read", "outdated"],
];

const REFUSALS_OF_THE_HOST: [string, ErrorCode][] = [
  ["only users who have signed in may use this", "signed_out"],
  ["the user has no role that may use this", "forbidden"],
  ["no declared command has this verb", "outdated"],
  ["argument `", "invalid"],
  ["the arguments are no JSON object", "invalid"],
  ["the arguments exceed a limit", "invalid"],
];

/** Decides how a call continues after a proven fault. */
export function stepAfter(fault: string): Step {
  const [, session, number] = FREED.exec(fault) ?? [];
  if (session && number) return { next: "replace", earlier: [BigInt(session), BigInt(number)] };
  const next = lookUp(PASSING, fault);
  if (next) return { next };
  return {
    next: "fail",
    error: errorOf(lookUp(FAULTS, fault) ?? "fault", fault.replace(/^denied \w+: /, "")),
  };
}

/** The result of a command. Throws its refusal. */
export function resultOf(answer: Uint8Array): unknown {
  const result = readAnswer(answer);
  if (!(result instanceof Refusal)) return readValue(textOf(result));
  // Only a program gives codes.
  throw result.code === undefined ? (refusalOfTheHost(result.message) ?? result) : result;
}

export function refusalOfTheHost(reason: string): CallError | undefined {
  const code = lookUp(REFUSALS_OF_THE_HOST, reason);
  return code && errorOf(code, reason);
}

export function errorOf(code: ErrorCode, reason: string): CallError {
  return new CallError(code, code === "outdated" ? `${reason}; ${GENERATE_AGAIN}` : reason);
}

function lookUp<Value>(table: readonly (readonly [string, Value])[], text: string): Value | undefined {
  return table.find(([beginning]) => text.startsWith(beginning))?.[1];
}
