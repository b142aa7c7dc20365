// The block of replies that a service signs for each slot. examples/verify_reply.py describes it.

import { sha256 as hash } from "@noble/hashes/sha2.js";
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";

const STATEMENT = utf8ToBytes("SMRCLOUD-REPLY-V1");
const LEAF = Uint8Array.of(0);
const INNER_NODE = Uint8Array.of(1);

/** The position of a leaf. Integers are little endian, as they are hashed. */
export interface Path {
  slot: Uint8Array;
  index: Uint8Array;
  count: Uint8Array;
  siblings: Uint8Array[];
}

/** The proof does not show that the service gave an answer. */
export class ProofError extends Error {
  override readonly name = "ProofError";
}

export function leafOf(...parts: Uint8Array[]): Uint8Array {
  return sha256(LEAF, ...parts);
}

/** The bytes that the service has signed if its block has this leaf. */
export function statementOf(service: Uint8Array, leaf: Uint8Array, path: Path): Uint8Array {
  return sha256(STATEMENT, service, path.slot, rootOf(leaf, path), path.count);
}

function rootOf(leaf: Uint8Array, path: Path): Uint8Array {
  let index = readU32(path.index, 0);
  let width = readU32(path.count, 0);
  if (index >= width) throw new ProofError(`index ${index} is not among ${width} replies`);
  let node = leaf;
  const siblings = [...path.siblings];
  for (; width > 1; index >>>= 1, width = Math.ceil(width / 2)) {
    const isLeft = index % 2 === 0;
    if (isLeft && index + 1 === width) continue;
    const sibling = siblings.shift();
    if (!sibling) throw new ProofError(`${path.siblings.length} siblings are too few`);
    node = isLeft ? sha256(INNER_NODE, node, sibling) : sha256(INNER_NODE, sibling, node);
  }
  if (siblings.length > 0) throw new ProofError(`${path.siblings.length} siblings are too many`);
  return node;
}

export function sha256(...parts: Uint8Array[]): Uint8Array {
  return hash(concatBytes(...parts));
}

export function readU32(bytes: Uint8Array, offset: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(offset, true);
}
