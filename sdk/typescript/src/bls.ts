import { bls12_381 } from "@noble/curves/bls12-381.js";

import { ProofError } from "./block.js";

const SUITE = "BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

export type Claim = Record<"key" | "statement" | "signature", Uint8Array>;

export function isSigned({ key, statement, signature }: Claim): boolean {
  const { G1, longSignatures } = bls12_381;
  try {
    const point = G1.Point.fromBytes(key);
    // Under the key at infinity, the signature at infinity fits every message.
    return !point.is0() && longSignatures.verify(signature, longSignatures.hash(statement, SUITE), point);
  } catch (cause) {
    throw new ProofError("the signature or service_key is not a point of its group", { cause });
  }
}
