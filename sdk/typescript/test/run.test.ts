import assert from "node:assert/strict";
import { after, test } from "node:test";

import { emptyResult, startHost } from "./host.js";

const host = await startHost();
after(() => host[Symbol.asyncDispose]());

const OVERLAP = /continued before its last request was answered/;
const MISTAKES: [verb: string, failure: RegExp, operations: string[]][] = [
  ["forget-lock", OVERLAP, ["lock"]],
  ["forget-then-write", OVERLAP, ["read"]],
  ["unlocked", /after its lock had been released/, ["lock", "unlock"]],
  ["nan", /NaN cannot be stored/, []],
  ["half", /amount must be an integer/, []],
  ["past", /delay must be from 0/, []],
  ["surrogate", /lone surrogate/, []],
  ["refuse-surrogate", /Refusal/, []],
  ["declare", /runs already/, []],
];

for (const [verb, failure, operations] of MISTAKES) {
  test(`the mistake ${verb} fails its command and no other`, async () => {
    const played = await host.play(verb);
    assert.match(played.failure, failure);
    assert.deepEqual(played.operations, operations);
    assert.equal((await host.play("get")).reply, "null");
  });
}

test("the requests of Promise.all share a step", async () => {
  await using current = await startHost();
  const [step] = await current.exchange(current.start(1n, "all"));
  assert.deepEqual([step?.operations.length, step?.wantsEarlier], [2, true]);
});

test("a request that is returned under a lock runs before the unlock", async () => {
  const { operations, failure } = await host.play("return-under-lock");
  assert.deepEqual([operations, failure], [["lockAll", "read", "unlock"], ""]);
});

test("a context is refused after its command", async () => {
  assert.equal((await host.play("keep")).reply, "ok");
  assert.match((await host.play("keep")).failure, /after its command had ended/);
});

test("an entry sees a put under its lock, and unlocks once", async () => {
  assert.deepEqual(await host.play("put-under-lock"), {
    operations: ["lock", "write", "unlock"],
    reply: "1",
    failure: "",
  });
});

test("commands do not share the first value of a cell", async () => {
  await host.play("change-first");
  assert.equal((await host.play("change-first")).reply, "1");
});

test("arguments arrive unchanged, however few or many they are", async () => {
  assert.equal((await host.play("words")).reply, "none 0");
  const many = ["\ufeffa", ...Array<string>(130_000).fill("x")];
  assert.equal((await host.play("words", many)).reply, "\ufeffa 130000");
});

test("nothing is sent after an abort, even if it is swallowed or a failure is due", async () => {
  await host.exchange(host.start(1n, "swallow"), host.start(2n, "forget-lock"));
  await host.exchange(emptyResult(1n));
  const steps = await host.exchange({ run: 1n, abort: {} }, { run: 2n, abort: {} }, host.start(3n, "words"));
  assert.deepEqual(
    steps.map(({ run }) => run),
    [3n],
  );
});

test("many runs are open at once, and their steps share a message", async () => {
  const runs = Array.from({ length: 1500 }, (_, index) => 2n ** 63n + BigInt(index));
  assert.equal((await host.exchange(...runs.map((run) => host.start(run, "get")))).length, runs.length);
  const steps = await host.exchange(...runs.toReversed().map(emptyResult));
  assert.deepEqual(
    steps.map(({ run }) => run),
    runs.toReversed(),
  );
});
