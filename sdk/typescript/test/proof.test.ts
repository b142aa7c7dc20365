import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { ProofError, verify } from "smrcloud/proof";

import { parseExactly } from "#internal/number.js";

interface Case {
  name: string;
  service: string;
  service_key: string;
  proof: unknown;
  reply: string | null;
  refused?: true;
  refusal_code?: string;
}

const json = readFileSync("../conformance/proofs.json", "utf8");
const cases = parseExactly(json, (text) => JSON.rawJSON(text)) as [Case, ...Case[]];

for (const { name, proof, reply, refused, refusal_code: code, service, service_key } of cases) {
  test(`${reply === null ? "refused" : "verified"}: ${name}`, () => {
    const check = () => verify(JSON.stringify(proof), service, service_key).toHex();
    if (reply === null) assert.throws(check, ProofError);
    else if (refused) {
      const message = Buffer.from(reply, "hex").toString().slice("error: ".length);
      assert.throws(check, { name: "Refusal", message, code });
    } else assert.equal(check(), reply);
  });
}

test("text that is no proof is refused", () => {
  for (const text of ["", "null", "1", "[]", "{}", "[".repeat(100_000)]) {
    assert.throws(() => verify(text, cases[0].service, cases[0].service_key), ProofError);
  }
});

test("a proof that repeats a key is refused", () => {
  const valid = cases.find(({ reply }) => reply !== null);
  assert.ok(valid);
  const text = `{"outc\\u006fme" : "00", ${JSON.stringify(valid.proof).slice(1)}`;
  assert.throws(() => verify(text, valid.service, valid.service_key), /repeats a key/);
});
