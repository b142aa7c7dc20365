// `smrcloud/proof` in Node.js, where programs may rely on a reply being a `Buffer`.

import { verify as verifyAnywhere } from "./proof-anywhere.js";

export { ProofError, Refusal } from "./proof-anywhere.js";

/**
 * Returns the result that the service has signed. Throws a `Refusal` if it has signed one, or a `ProofError`.
 *
 * @param proof JSON text. It has integers of 64 bits, which `JSON.parse` would round.
 * @param service In hexadecimal digits, from `smrcloud descriptor`. Never take it from the proof.
 * @param serviceKey The `service_key` of the same descriptor.
 */
export function verify(proof: string, service: string, serviceKey: string): Uint8Array {
  return Buffer.from(verifyAnywhere(proof, service, serviceKey));
}
