import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";

import { emptyResult, ORDINARY, startHost } from "./host.js";

const PRELOAD = `--import=data:text/javascript;base64,${readFileSync("src/hooks.js", "base64")}`;
const host = await startHost(ORDINARY, {
  SMRCLOUD_RULES: "deterministic,keep-fields",
  NODE_OPTIONS: PRELOAD,
  CONVERTS_ROWS: "1",
});
after(() => host[Symbol.asyncDispose]());

const reply = async (verb: string, ...words: string[]) => {
  const played = await host.play(verb, words);
  return played.reply ?? assert.fail(played.failure);
};

test("the clock is agreed, also in a library that was loaded before the SDK", async () => {
  assert.equal(await reply("clock"), "0,0,0,1970,1970");
});

test("the clock advances by sleeps and in a loop, but not by a timer beside a request", async () => {
  assert.equal(await reply("sleep"), "7");
  assert.equal(await reply("spin"), "ok");
});

test("imports, logs, the context and other runs consume nothing agreed", async () => {
  await host.exchange(host.start(1n, "draw-late"));
  const drawn = await reply("draw");
  assert.equal(new Set(drawn.split(",")).size, 3);
  assert.equal((await host.exchange(emptyResult(1n)))[0]?.reply?.toString(), drawn);
});

test("an id depends on the seed, and not on Math.random", async () => {
  const id = await reply("id", "0");
  assert.equal(await reply("id", "3"), id);
  const { start = assert.fail() } = host.start(1n, "id", ["0"]);
  const [step] = await host.exchange({ run: 1n, start: { ...start, seed: Buffer.alloc(32, 1) } });
  assert.notEqual(step?.reply?.toString() ?? id, id);
});

test("cryptographic sources and local work stay real", async () => {
  assert.notEqual(await reply("secret"), await reply("secret"));
  const before = Date.now();
  assert(Number(await reply("local")) >= before);
});

test("a default from the clock or a random id is not declared", () => {
  const order = host.declaration?.commands.find(({ usage }) => usage.startsWith("order"));
  assert.deepEqual(
    order?.parameters.map(({ schema }) => schema.includes("default")),
    [false, false],
  );
});

test("a sample of a table or stream comes back without unknown fields", async () => {
  assert(host.declaration?.keepsFields);
  const known = { id: "a", at: new Date(0) };
  const entries = [{ key: Buffer.from("a"), value: Buffer.from(JSON.stringify({ ...known, more: 1 })) }];
  const { start = assert.fail() } = host.start(1n, "get");
  for (const container of [0, 1]) {
    const sample = { container, entries, encodesAgain: true };
    const [step] = await host.exchange({ run: 1n, start: { ...start, command: undefined, sample } });
    assert.equal(step?.converted?.entries[0]?.value?.toString(), JSON.stringify(known));
  }
});

test("a row seed makes a row independent of its batch", async () => {
  const { start = assert.fail() } = host.start(1n, "get");
  const convert = async (keys: string[], seed: Buffer, rowSeed = "") => {
    const entries = keys.map((key) => ({ key: Buffer.from(key), value: Buffer.from("0") }));
    const batch = { migration: 0, reverse: false, entries, rowSeed: Buffer.from(rowSeed) };
    const [step] = await host.exchange({ run: 1n, start: { ...start, command: undefined, seed, batch } });
    assert(step?.converted, step?.failure);
    return step.converted.entries.map(({ value }) => String(value).split(","));
  };
  const [a = [], b] = await convert(["a", "b"], Buffer.from("1"), "row");
  const equalsA = (row?: string[]) => row?.map((value, index) => value === a[index]);
  assert.deepEqual(equalsA(b), [false, false, false, false, true]);
  assert.deepEqual((await convert(["c", "a", "b"], Buffer.from("2"), "row")).slice(1), [a, b]);
  // Without a row seed, only the stream of the context continues from row to row.
  const [first, second] = await convert(["a", "a"], createHash("sha256").update("rowa").digest());
  assert.deepEqual([first, equalsA(second)], [a, [false, true, true, true, true]]);
});

test("a release without rules has the real clock, and its faults stay faults", async () => {
  await using legacy = await startHost();
  assert(Number((await legacy.play("now")).reply) > 0);
  assert.match((await legacy.play("number")).failure, /a handler returns a string/);
  assert.match((await legacy.play("date")).failure, /Date cannot be stored/);
});
