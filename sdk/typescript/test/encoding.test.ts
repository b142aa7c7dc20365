import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { bytesCodec } from "#internal/encoding.js";
import { isSimpleJson } from "#internal/fields.js";
import { FromApplication, type Step } from "#internal/generated/smrcloud/v1/application.js";
import { jsonCodec } from "#internal/json.js";
import { ExactNumber } from "#internal/number.js";
import { Outbox } from "#internal/outbox.js";
import { Run } from "#internal/run.js";

const json = jsonCodec();

test("JSON values come back as they were, without undefined properties", () => {
  const value = { "": [null, false, -1.5, "\ufeff\u{1f600}"], nested: {} };
  assert.deepEqual(json.decode(json.encode({ ...value, absent: undefined })), value);
});

test("only values that need no check skip it", () => {
  const simple = { b: [null, true, -0, 1e21, 1e-7, "\u{1f600}"], a: {}, 1: [] };
  assert(isSimpleJson(simple));
  for (const codec of [json, jsonCodec({ exactNumbers: true })])
    assert.deepEqual(Buffer.from(JSON.stringify(simple)), codec.encode(simple));

  const circle: unknown[] = [];
  circle.push(circle, circle);
  const arrays = [circle, new Array(1), Object.assign([], { a: 1 }), Object.assign(new Array(1), { a: 1 })];
  const getter = Object.defineProperty({}, "a", { get: () => assert.fail("it was read"), enumerable: true });
  const objects = [getter, new Date(0), new Map(), { [Symbol()]: 1 }, { "\ud800": 1 }, { toJSON: () => 1 }];
  for (const part of [undefined, NaN, 1n, "\ud800", ...arrays, ...objects]) assert(!isSimpleJson([{ part }]));
});

test("values that JSON would change are refused", () => {
  const objects = [
    new Map(),
    new Set(),
    new Date(NaN),
    new Uint16Array(1),
    Promise.resolve(),
    Temporal.Now.instant(),
    JSON.rawJSON("1"),
    { "\ud800": 1 },
  ];
  for (const value of [undefined, NaN, Infinity, 1n, "\ud800", Symbol(), String, ...objects]) {
    assert.throws(() => json.encode(value), TypeError);
    assert.throws(() => json.encode({ inner: [value] }), TypeError);
  }
});

test("a stored number is read if a number can hold it, and fails otherwise", () => {
  const read = (text: string) => json.decode(Buffer.from(`["9007199254740993\\"", ${text}]`));
  for (const text of ["0.30000000000000004", "1152921504606847000", "1e+21", "1125899906842624.3"]) {
    assert.deepEqual(read(text), ['9007199254740993"', Number(text)]);
  }
  for (const text of ["98765432109876.54", "9007199254740993", "0.10000000000000001", "1e400", "1e-400"]) {
    assert.throws(() => read(text), /exactNumbers/);
  }
});

test("with exactNumbers, each number keeps its digits", () => {
  const exact = jsonCodec({ exactNumbers: true });
  const stored = exact.encode({ 7: "1 \\", a: [new ExactNumber("98765432109876.54"), 2n ** 64n, 0.5] });
  assert.equal(
    Buffer.from(stored).toString(),
    '{"7":"1 \\\\","a":[98765432109876.54,18446744073709551616,0.5]}',
  );
  const a = ["98765432109876.54", "18446744073709551616", "0.5"].map((text) => new ExactNumber(text));
  assert.deepEqual(exact.decode(stored), { 7: "1 \\", a });
  assert.throws(() => exact.encode([NaN]), TypeError);
  assert.throws(() => json.encode(a), /exactNumbers/);
});

test("an exact number is converted only without a loss", () => {
  assert.equal(new ExactNumber("-1.20e22").toBigInt(), -12n * 10n ** 21n);
  assert.equal(new ExactNumber("0.000").toBigInt(), 0n);
  assert.equal(new ExactNumber("10.50").toNumber(), 10.5);
  assert.throws(() => new ExactNumber("10.50").toBigInt(), RangeError);
  assert.throws(() => new ExactNumber("9007199254740993").toNumber(), RangeError);
  for (const text of ["", "1,2", "01", "NaN", "1\n"]) assert.throws(() => new ExactNumber(text), TypeError);
});

test("stored bytes do not follow later changes", () => {
  const value = Uint8Array.of(1);
  const stored = bytesCodec.encode(value);
  value.fill(2);
  bytesCodec.decode(stored).fill(3);
  assert.deepEqual([...stored], [1]);
});

test("messages are split at their limit, and a larger step fails its command", async () => {
  const messages: Step[][] = [];
  const outbox = new Outbox((message) => messages.push(FromApplication.decode(message).steps), 100_000);
  for (const [id, bytes] of [40_000, 40_000, 40_000, 100_000].entries()) {
    await new Run(BigInt(id), outbox, () => undefined).execute(
      () => undefined,
      () => ({ reply: new Uint8Array(bytes) }),
    );
  }
  await setImmediate();
  assert.deepEqual(
    messages.map((steps) => steps.length),
    [2, 2],
  );
  assert.match(messages[1]?.[1]?.failure ?? "", /at most 100000 bytes/);
});
