import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { parse, stringify } from "lossless-json";
import { ProofError, verify } from "smrcloud/proof";

interface Case {
  name: string;
  service: string;
  service_key: string;
  proof: unknown;
  reply: string | null;
}

const cases = parse(readFileSync("../conformance/proofs.json", "utf8")) as [Case, ...Case[]];

for (const { name, proof, reply, service, service_key } of cases) {
  test(`${reply === null ? "refused" : "verified"}: ${name}`, () => {
    const check = () => Buffer.from(verify(stringify(proof) ?? "", service, service_key)).toString("hex");
    if (reply === null) assert.throws(check, ProofError);
    else assert.equal(check(), reply);
  });
}

test("text that is no proof is refused", () => {
  for (const text of ["", "null", "1", "[]", "{}", "[".repeat(100_000)]) {
    assert.throws(() => verify(text, cases[0].service, cases[0].service_key), ProofError);
  }
});
