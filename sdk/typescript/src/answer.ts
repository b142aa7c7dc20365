// The bytes that a service signs as the answer to a command. examples/verify_reply.py describes them.

import { Refusal } from "./errors.js";

const REFUSAL = new TextEncoder().encode("error: ");
/** No text in UTF-8 has this byte. */
const BEFORE_CODE = 0xff;
/** It precedes a result that would otherwise look like a refusal, or like a result with this mark. */
const RESULT_MARK = Uint8Array.of(0xff, ...new TextEncoder().encode("result"), 0xff);

/** The bytes of the result, or the refusal. */
export function readAnswer(answer: Uint8Array): Uint8Array | Refusal {
  if (!startsWith(answer, REFUSAL))
    return answer.subarray(startsWith(answer, RESULT_MARK) ? RESULT_MARK.length : 0);
  const end = answer.includes(BEFORE_CODE) ? answer.indexOf(BEFORE_CODE) : answer.length;
  const code = textOf(answer.subarray(end + 1)) || undefined;
  return new Refusal(textOf(answer.subarray(REFUSAL.length, end)), { code });
}

export function textOf(bytes: Uint8Array): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
}

export function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, index) => bytes[index] === byte);
}
