import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { test } from "node:test";

import { Client } from "smrcloud/client";

type Answer = [status: number, body: string] | "hang up";

const OK: Answer = [200, '{"reply": "ok", "reply_base64": "b2s=", "refused": false, "further": 1}'];
const failure = (status: number, code: string): Answer => [status, JSON.stringify({ code, error: "why" })];

/** A gateway that gives the answers in turn, and then repeats the last one. */
async function startGateway(...answers: Answer[]) {
  const requests: Record<string, unknown>[] = [];
  const server = createServer((request, response) => {
    void json(request).then((body) => {
      const answer = answers[requests.length] ?? answers.at(-1);
      requests.push({ ...(body as object), path: request.url, key: request.headers["idempotency-key"] });
      if (Array.isArray(answer)) response.writeHead(answer[0]).end(answer[1]);
      else response.destroy();
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = new Client(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  return { client, requests, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}

test("each call sends its words with a key of its own", async () => {
  await using gateway = await startGateway(OK);
  const reply = await gateway.client.call(["book", "mon 9"]);
  assert.deepEqual(reply, { text: "ok", bytes: Buffer.from("ok"), refused: false });
  await gateway.client.call(["list"]);
  const [first, second] = gateway.requests;
  assert.deepEqual([first?.path, first?.words], ["/v1/call", ["book", "mon 9"]]);
  assert.notEqual(first?.key, second?.key);
});

test("raw bytes and the integers of a proof pass unchanged", async () => {
  const proof = '{"session":18446744073709551615}';
  await using gateway = await startGateway([
    200,
    `{"reply": null, "reply_base64": "/w==", "proof": ${proof}}`,
  ]);
  const reply = await gateway.client.call(Uint8Array.of(0, 255), { proof: true });
  assert.deepEqual(reply, { text: undefined, bytes: Buffer.of(255), refused: false, proof });
  assert.equal(gateway.requests[0]?.command_base64, "AP8=");
});

test("a command is sent again after busy, with its key and the remaining time", async () => {
  await using gateway = await startGateway(failure(503, "busy"), failure(503, "busy"), OK);
  assert.equal((await gateway.client.call(["list"])).text, "ok");
  const [first, , third] = gateway.requests;
  assert.equal(first?.key, third?.key);
  assert(Number(third?.deadline_ms) < Number(first?.deadline_ms));
});

test("attempts end at the deadline", async () => {
  await using gateway = await startGateway(failure(503, "busy"));
  await assert.rejects(gateway.client.call(["list"], { deadlineMs: 300 }), {
    code: "busy",
    mayHaveRun: false,
  });
});

const FINAL: [name: string, answer: Answer, code: string, mayHaveRun: boolean][] = [
  ["a lost connection", "hang up", "unknown", true],
  ["the error page of a proxy", [503, "<html>"], "unknown", true],
  ["an answer without a reply", [200, "{}"], "unknown", true],
  ["an unknown outcome", failure(504, "unknown"), "unknown", true],
  ["a fault", failure(500, "fault"), "fault", true],
  ["a new code", failure(503, "novel"), "novel", true],
  ["its expiry", failure(504, "expired"), "expired", false],
  ["a denial", failure(403, "forbidden"), "forbidden", false],
];

for (const [name, answer, code, mayHaveRun] of FINAL) {
  test(`a command is not sent again after ${name}`, async () => {
    await using gateway = await startGateway(answer, OK);
    const call = gateway.client.call(["list"], { idempotencyKey: "k" });
    await assert.rejects(call, { name: "CallError", code, mayHaveRun, idempotencyKey: "k" });
  });
}

test("a gateway that has ended is unreachable", async () => {
  const gateway = await startGateway(OK);
  await gateway[Symbol.asyncDispose]();
  await assert.rejects(gateway.client.call(["list"]), { code: "unreachable", mayHaveRun: false });
});
