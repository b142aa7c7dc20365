// Verifies a reply without trust in the gateway. examples/verify_reply.py describes the format.
// It uses nothing of Node.js, so it also runs in a browser.

import { bls12_381 } from "@noble/curves/bls12-381.js";
import { sha256 as hash } from "@noble/hashes/sha2.js";
import { concatBytes, hexToBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { LosslessNumber, parse } from "lossless-json";

const SUITE = "BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
const STATEMENT = utf8ToBytes("SMRCLOUD-REPLY-V1");
const LEAF = Uint8Array.of(0);
const INNER_NODE = Uint8Array.of(1);
const ANSWER = 0;
const ANSWER_HEADER_BYTES = 5;

/** As `verify` in proof.ts. */
export function verify(proof: string, service: string, serviceKey: string): Uint8Array {
  const id = readBytes("service", service, 32);
  const key = readBytes("service_key", serviceKey, 48);
  const fields = readProof(proof);
  const statement = sha256(STATEMENT, id, fields.slot, rootOf(fields), fields.count);
  if (!isSigned({ key, statement, signature: fields.signature })) {
    throw new ProofError("the signature is not the service's over this reply");
  }
  return answerIn(fields.outcome);
}

/** The proof does not show that the service gave an answer. */
export class ProofError extends Error {
  override readonly name = "ProofError";
}

function rootOf(proof: ReturnType<typeof readProof>): Uint8Array {
  let index = readU32(proof.index, 0);
  let width = readU32(proof.count, 0);
  if (index >= width) throw new ProofError(`index ${index} is not among ${width} replies`);
  let node = sha256(LEAF, proof.client, proof.session, proof.number, sha256(proof.outcome));
  const siblings = [...proof.siblings];
  for (; width > 1; index >>>= 1, width = Math.ceil(width / 2)) {
    const isLeft = index % 2 === 0;
    if (isLeft && index + 1 === width) continue;
    const sibling = siblings.shift();
    if (!sibling) throw new ProofError(`${proof.siblings.length} siblings are too few`);
    node = isLeft ? sha256(INNER_NODE, node, sibling) : sha256(INNER_NODE, sibling, node);
  }
  if (siblings.length > 0) throw new ProofError(`${proof.siblings.length} siblings are too many`);
  return node;
}

function isSigned({
  key,
  statement,
  signature,
}: Record<"key" | "statement" | "signature", Uint8Array>): boolean {
  const { G1, longSignatures } = bls12_381;
  try {
    const point = G1.Point.fromBytes(key);
    // Under the key at infinity, the signature at infinity fits every message.
    return !point.is0() && longSignatures.verify(signature, longSignatures.hash(statement, SUITE), point);
  } catch (cause) {
    throw new ProofError("the signature or service_key is not a point of its group", { cause });
  }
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
    document = parse(text);
  } catch (cause) {
    throw new ProofError("the proof is not JSON text", { cause });
  }
  if (typeof document !== "object" || document === null) throw new ProofError("the proof is not an object");
  return { ...document };
}

function readBytes(name: string, text: unknown, length?: number): Uint8Array {
  if (typeof text !== "string" || text.length % 2 !== 0 || /[^0-9a-f]/i.test(text)) {
    throw new ProofError(`${name} is not bytes in hexadecimal digits`);
  }
  if (length !== undefined && text.length !== 2 * length)
    throw new ProofError(`${name} is not ${length} bytes`);
  return hexToBytes(text);
}

function readInteger(name: string, number: unknown, bits: 32 | 64): Uint8Array {
  const digits = number instanceof LosslessNumber ? number.value : "";
  if (!/^\d{1,20}$/.test(digits) || BigInt(digits) >= 2 ** bits) {
    throw new ProofError(`${name} is not an integer of ${bits} bits`);
  }
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(digits), true);
  return bytes.subarray(0, bits / 8);
}

function sha256(...parts: Uint8Array[]): Uint8Array {
  return hash(concatBytes(...parts));
}

function readU32(bytes: Uint8Array, offset: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(offset, true);
}
