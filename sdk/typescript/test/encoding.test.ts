import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { bytesCodec, encodeReply, jsonCodec } from "#internal/encoding.js";
import { FromApplication, type Step } from "#internal/generated/smrcloud/v1/application.js";
import { Outbox } from "#internal/outbox.js";
import { Run } from "#internal/run.js";

const json = jsonCodec();

test("JSON values come back as they were, without undefined properties", () => {
  const value = { "": [null, false, -1.5, "\ufeff\u{1f600}"], nested: {} };
  assert.deepEqual(json.decode(json.encode({ ...value, absent: undefined })), value);
});

test("values that JSON would change are refused", () => {
  const objects = [new Map(), new Set(), new Date(0), Buffer.alloc(1), Promise.resolve(), { "\ud800": 1 }];
  for (const value of [undefined, NaN, Infinity, 1n, "\ud800", Symbol(), String, ...objects]) {
    assert.throws(() => json.encode(value), TypeError);
    assert.throws(() => json.encode({ inner: [value] }), TypeError);
  }
});

test("stored bytes do not follow later changes", () => {
  const value = Uint8Array.of(1);
  const stored = bytesCodec.encode(value);
  value.fill(2);
  bytesCodec.decode(stored).fill(3);
  assert.deepEqual([...stored], [1]);
});

test("a reply of another type is refused", () => {
  for (const reply of [null, 5, {}]) assert.throws(() => encodeReply(reply), /a handler returns a string/);
});

test("messages are split at their limit, and a larger step fails its command", async () => {
  const messages: Step[][] = [];
  const outbox = new Outbox((message) => messages.push(FromApplication.decode(message).steps), 100_000);
  for (const [id, bytes] of [40_000, 40_000, 40_000, 100_000].entries()) {
    await new Run(BigInt(id), outbox, () => undefined).execute(() => new Uint8Array(bytes));
  }
  await setImmediate();
  assert.deepEqual(
    messages.map((steps) => steps.length),
    [2, 2],
  );
  assert.match(messages[1]?.[1]?.failure ?? "", /at most 100000 bytes/);
});
