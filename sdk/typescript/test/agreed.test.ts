import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";

import { emptyResult, ORDINARY, startHost } from "./host.js";
import { REAL_SOURCES } from "./real-sources.js";

const HOOKS = readFileSync("src/hooks.js", "utf8");
const preload = (text: string) => `--import=data:text/javascript;base64,${Buffer.from(text).toBase64()}`;
const host = await startHost(ORDINARY, {
  NODE_OPTIONS: preload(HOOKS),
  TZ: "Asia/Tokyo",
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

test("Temporal.Now has the agreed clock, in the zone of the process or in a given one", async () => {
  const start = "1970-01-01T00:00:00.001Z Asia/Tokyo";
  assert.equal(
    await reply("temporal"),
    `${start} 1970-01-01T09:00:00.001+09:00[Asia/Tokyo] 1970-01-01T09:00:00.001 1970-01-01 09:00:00.001`,
  );
  assert.equal(
    await reply("temporal", "-01:00"),
    `${start} 1969-12-31T23:00:00.001-01:00[-01:00] 1969-12-31T23:00:00.001 1969-12-31 23:00:00.001`,
  );
  assert.match((await host.play("temporal", ["nowhere"])).failure, /RangeError/);
});

test("the clock advances by sleeps and in a loop, but not by a timer beside a request", async () => {
  assert.equal(await reply("sleep"), "7");
  assert.equal(await reply("spin"), "ok");
});

test("imports, logs, the context and other runs consume nothing agreed", async () => {
  await host.exchange(host.start(1n, "draw-late"));
  const drawn = await reply("draw");
  assert.equal(new Set(drawn.split(",")).size, 3);
  assert.equal((await host.exchange(emptyResult(1n)))[0]?.text, drawn);
});

test("an id depends on the seed, and not on Math.random", async () => {
  const id = await reply("id", "0");
  assert.equal(await reply("id", "3"), id);
  const { start = assert.fail() } = host.start(1n, "id", ["0"]);
  const [step] = await host.exchange({ run: 1n, start: { ...start, seed: Buffer.alloc(32, 1) } });
  assert.notEqual(step?.text ?? id, id);
});

test("an id of version 7 has the agreed time, and does not shift those of version 4", async () => {
  const draw = async (seed: Uint8Array) => {
    const { start = assert.fail() } = host.start(1n, "id-v7");
    const [step] = await host.exchange({ run: 1n, start: { ...start, seed, nowMs: 0x0123456789abn } });
    return String(step?.text).split(",");
  };
  const ids = await draw(new Uint8Array(32));
  const [first = "", second, ofVersion4] = ids;
  assert.match(first, /^01234567-89ab-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
  assert.notEqual(second, first);
  assert.equal(ofVersion4, await reply("id", "0"));
  assert.deepEqual(await draw(new Uint8Array(32)), ids);
  assert.notEqual((await draw(Buffer.alloc(32, 1)))[0], first);
});

test("local work has the real clock", async () => {
  const before = Date.now();
  assert(Number(await reply("local")) >= before);
  assert(Number(await reply("local-temporal")) >= before);
});

for (const source of Object.keys(REAL_SOURCES)) {
  test(`${source} stays real, and the README says so`, { timeout: 30_000 }, async ({ signal }) => {
    assert(readFileSync("README.md", "utf8").includes(`\`${source}\``));
    const first = await reply("real", source);
    while ((await reply("real", source)) === first) signal.throwIfAborted();
  });
}

/** Evaluates the expression with sources that have only the members of an older SDK. */
function withOldSources(options: string[], expression: string): string {
  const script = `
    globalThis[Symbol.for("smrcloud.hooks")].sources = () => ({ now: () => 5, random: () => 0.5, uuid: () => "id" });
    String(${expression})`;
  const env = { SMRCLOUD_RULES: "deterministic" };
  return execFileSync(process.execPath, [...options, "--print", script], { env, encoding: "utf8" }).trim();
}

test("an older SDK gets an agreed Temporal.Now, and real ids of version 7", () => {
  const expression = "[Temporal.Now.instant().epochMilliseconds, crypto.randomUUIDv7().length]";
  assert.equal(withOldSources([preload(HOOKS)], expression), "5,36");
});

test("the hooks work in a Node that lacks Temporal and randomUUIDv7", () => {
  const removal = preload(`delete process.getBuiltinModule("node:crypto").randomUUIDv7`);
  const options = ["--no-harmony-temporal", removal, preload(HOOKS)];
  const expression =
    "[Date.now(), Math.random(), crypto.randomUUID(), typeof Temporal, typeof crypto.randomUUIDv7]";
  assert.equal(withOldSources(options, expression), "5,0.5,id,undefined,undefined");
});

test("the SDK adds the hooks that an older launcher lacks", () => {
  const launcher = preload(`globalThis[Symbol.for("smrcloud.hooks")] = { sources: () => undefined }`);
  assert.equal(withOldSources([launcher, preload(HOOKS)], "Temporal.Now.instant().epochMilliseconds"), "5");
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
  const convert = async (keys: string[], seed: Buffer, rowSeed: string) => {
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
});
