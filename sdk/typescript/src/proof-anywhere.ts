// Verifies a reply without trust in the gateway. examples/verify_reply.py describes the format.
// It uses nothing of Node.js, so it also runs in a browser.

import { readAnswer } from "./answer.js";
import { leafOf, ProofError, readU32, sha256, statementOf } from "./block.js";
import { isSigned } from "./bls.js";
import { Refusal } from "./errors.js";
import { ExactNumber, parseExactly } from "./number.js";

export { ProofError, Refusal };

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?/g;
const ANSWER = 0;
const ANSWER_HEADER_BYTES = 5;

/** As `verify` in proof.ts. */
export function verify(proof: string, service: string, serviceKey: string): Uint8Array {
  const id = readBytes("service", service, 32);
  const key = readBytes("service_key", serviceKey, 48);
  const fields = readProof(proof);
  const leaf = leafOf(fields.client, fields.session, fields.number, sha256(fields.outcome));
  const statement = statementOf(id, leaf, fields);
  if (!isSigned({ key, statement, signature: fields.signature })) {
    throw new ProofError("the signature is not the service's over this reply");
  }
  const result = readAnswer(answerIn(fields.outcome));
  if (result instanceof Refusal) throw result;
  return result;
}

function answerIn(outcome: Uint8Array): Uint8Array {
  const length = outcome.length - ANSWER_HEADER_BYTES;
  if (outcome[0] !== ANSWER || length < 0 || readU32(outcome, 1) !== length) {
    throw new ProofError("the signed outcome is not an answer of the application");
  }
  return outcome.subarray(ANSWER_HEADER_BYTES);
}

/** The fields in the form in which they are hashed. */
function readProof(text: string) {
  const fields = readObject(text);
  if (!Array.isArray(fields.siblings)) throw new ProofError("siblings is not a list");
  return {
    client: readBytes("client", fields.client, 32),
    session: readInteger("session", fields.session, 64),
    number: readInteger("number", fields.number, 64),
    outcome: readBytes("outcome", fields.outcome),
    slot: readInteger("slot", fields.slot, 64),
    index: readInteger("index", fields.index, 32),
    count: readInteger("count", fields.count, 32),
    siblings: fields.siblings.map((sibling) => readBytes("a sibling", sibling, 32)),
    signature: readBytes("signature", fields.signature, 96),
  };
}

function readObject(text: string): Record<string, unknown> {
  let document: unknown;
  try {
    document = parseExactly(text);
  } catch (cause) {
    throw new ProofError("the proof is not JSON text", { cause });
  }
  if (typeof document !== "object" || document === null) throw new ProofError("the proof is not an object");
  // `JSON.parse` takes the last of two equal keys. Another reader may take the first, which is not verified.
  if (countKeys(text) !== countKeys(JSON.stringify(JSON.parse(text))))
    throw new ProofError("the proof repeats a key");
  return { ...document };
}

function countKeys(json: string): number {
  return json.matchAll(STRING).reduce((count, [, colon]) => count + (colon === undefined ? 0 : 1), 0);
}

function readBytes(name: string, text: unknown, length?: number): Uint8Array {
  if (typeof text !== "string" || text.length % 2 !== 0 || /[^0-9a-f]/i.test(text)) {
    throw new ProofError(`${name} is not bytes in hexadecimal digits`);
  }
  if (length !== undefined && text.length !== 2 * length)
    throw new ProofError(`${name} is not ${length} bytes`);
  return Uint8Array.fromHex(text);
}

function readInteger(name: string, number: unknown, bits: 32 | 64): Uint8Array {
  const digits = number instanceof ExactNumber ? number.text : "";
  if (!/^\d{1,20}$/.test(digits) || BigInt(digits) >= 2 ** bits) {
    throw new ProofError(`${name} is not an integer of ${bits} bits`);
  }
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(digits), true);
  return bytes.subarray(0, bits / 8);
}
