import assert from "node:assert/strict";
import { test } from "node:test";

import { AnomalyError, DifferenceError, FaultError, Service } from "smrcloud/testing";
import { z } from "zod";

import { CARELESS, ORDINARY } from "./host.js";

test("a patient in the queue gets the cancelled slot, also after a restore", async () => {
  await using clinic = new Service([".build/clinic"]);
  assert.equal(await clinic.call(["book", "mon 9", "Ann"]), "error: no such slot");
  assert.equal(await clinic.call(["create", "mon 9", "Lee"]), "ok");
  assert.equal(await clinic.call(["book", "mon 9", "Ann"]), "ok");
  assert.equal(await clinic.call(["book", "mon 9", "Bob"]), "taken");
  assert.equal(await clinic.call(["queue", "mon 9", "Bob"]), undefined);
  await clinic.restore();
  assert.equal(await clinic.call(["cancel", "mon 9", "Ann"]), "ok");
  assert.deepEqual(clinic.woken(), [{ reply: "booked with Lee", fault: null }]);
  assert.deepEqual(clinic.woken(), []);
  assert.equal(await clinic.call(["list"]), "mon 9 Lee Bob\n");
});

test("a test controls time, caller and bytes, and learns of differences", async () => {
  await using stub = new Service([".build/stub"]);
  await stub.call(["take", "a", "1000"]);
  await stub.passTime(2000);
  assert.deepEqual(stub.woken(), [{ reply: "late", fault: null }]);
  const caller = async () => (await stub.call(["context"]))?.split(" ")[2];
  const first = await caller();
  await stub.asClient(7);
  assert.notEqual(await caller(), first);
  assert.equal(await stub.call(Buffer.from("xyz")), "zyx");
  await assert.rejects(stub.call(["pid"]), DifferenceError);
});

test("commands that interfere side by side are rejected", async () => {
  await using stub = new Service([".build/stub"]);
  const outcomes = await stub.callTogether([
    ["echo", "a b"],
    ["take", "k"],
  ]);
  assert.deepEqual(
    outcomes.map(({ reply }) => reply),
    ["a b", null],
  );
  const pause = ["pause", "a", "0"];
  await assert.rejects(stub.callTogether([pause, pause]), AnomalyError);
  assert.equal(await stub.call(pause), "ok");
  await stub.interleave();
  await assert.rejects(stub.call(pause), /lost update.*items\[a\]/);
});

test("a test sees each committed event once", async () => {
  await using stub = new Service([".build/stub", "atomic"]);
  await stub.call(["do", "emit 1", "emit 2"]);
  await stub.call(["do", "emit 3", "refuse"]);
  assert.deepEqual(stub.events("other"), []);
  assert.deepEqual(stub.events("events", z.number().transform(String)), ["1", "2"]);
  assert.deepEqual(stub.events("events"), []);
});

test("a forgotten await is the same fault in both processes, and leaves no lock or write", async () => {
  await using service = new Service([process.execPath, CARELESS]);
  await assert.rejects(service.call(["forget-lock"]), FaultError);
  assert.equal(await service.call(["get"]), "null");
  await service.close();
  assert.match(service.log, /await each request/);
});

test("a refused write names its field to the caller", async () => {
  await using service = new Service([process.execPath, CARELESS]);
  await assert.rejects(service.call(["lossy"]), /LossyWrite\(bill\.due\?at\)/);
});

test("an application that does not start is reported with its output", async () => {
  await using service = new Service([process.execPath, "missing.js"]);
  await assert.rejects(service.call(["get"]), /smrcloud try has ended.*Cannot find module/s);
});

test("a missing smrcloud is reported with the remedy", async (t) => {
  const { env } = process;
  t.after(() => (process.env = env));
  process.env = { SMRCLOUD: "./missing" };
  await using service = new Service([".build/stub"]);
  await assert.rejects(service.call(["echo"]), /put smrcloud on PATH/);
});

test("a test calls typed commands and releases versions", async () => {
  await using stub = new Service([".build/stub", "releases"]);
  assert.equal(await stub.command("set", { key: "pen", euros: 3 }), "ok");
  await assert.rejects(stub.command("set", { key: "pen", euros: 0.5 }), {
    name: "Refusal",
    message: /^argument `euros`/,
  });
  await stub.release(["3"]);
  await assert.rejects(stub.release(["2"]), {
    name: "ReleaseError",
    message: /no-drafts/,
  });
  await assert.rejects(stub.release(["version 2"]), /one word/);
  assert.deepEqual(await stub.command("show"), { motto: ["pen"], offers: { pen: { cents: 300 } } });
});

test("dates and random ids pass arguments, events, timers, tables and a migration", async () => {
  await using service = new Service([process.execPath, ORDINARY]);
  const output = z.strictObject({ id: z.uuid(), at: z.date() });
  const order = await service.command("order", { at: new Date(5) }, { output });
  assert.equal(order?.at.getTime(), 5);
  await service.command("order");
  await service.passTime(2000);
  await service.release(["stamped"]);
  assert.deepEqual(await service.command("get", { id: order.id }, { output }), order);
  assert.equal(await service.command("number"), 7);
  await assert.rejects(service.command("extra"), FaultError);
  await service.command("extra-later");
  await service.passTime(2000);
  assert.equal(service.parked()[0]?.name, "later");
  assert.deepEqual(service.parked(), []);
});

test("a test notices a value that is not agreed", async () => {
  await using careless = new Service([process.execPath, CARELESS]);
  await assert.rejects(careless.call(["pid"]), DifferenceError);
});
