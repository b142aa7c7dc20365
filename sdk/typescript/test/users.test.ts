import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";

import { type Allow, Application } from "smrcloud";
import { Client } from "smrcloud/client";
import { Service } from "smrcloud/testing";

import { startHost } from "./host.js";

test("a wrong allow is refused with the name of its command or stream", () => {
  const app = new Application("test");
  for (const allow of ["user", "clerk", [], [""], [1], true, null] as Allow[]) {
    assert.throws(() => app.command("sell", { allow }, () => "ok"), /command "sell": allow must be "anyone"/);
    assert.throws(() => app.stream("sales", { allow }), /stream "sales": allow must be "anyone"/);
  }
});

test("only what has allow is declared for the web", async () => {
  for (const exposed of ["nothing", "command", "stream"]) {
    await using host = await startHost(join(import.meta.dirname, "exposing.js"), { EXPOSED: exposed });
    const { commands, containers } = host.declaration ?? assert.fail();
    const allowed = [commands.some(({ allow }) => allow), containers.some(({ stream }) => stream?.allow)];
    assert.deepEqual(allowed, [exposed === "command", exposed === "stream"]);
  }
});

test("a test acts as a user, and as an anonymous visitor", async () => {
  await using stub = new Service([".build/stub", "users"]);
  const id = await stub.asUser("Ann Lee", { roles: ["clerk"], claims: { email: "ann@example.org" } });
  assert.equal(await stub.command("staff"), "[clerk] ann@example.org");
  assert.equal((await stub.call(["id"]))?.split(" ")[0], id.toHex());
  await stub.asUser("bob");
  await assert.rejects(stub.command("staff"), /no role/);
  assert.notDeepEqual(await stub.asAnonymous(), await stub.asAnonymous(1));
  await assert.rejects(stub.command("member"), /signed in/);
});

test("a token is never shown, and leaves the machine only over https", () => {
  const hides = (value: unknown) => !inspect(value, { depth: null, showHidden: true }).includes("s3cret");
  for (const url of ["https://shop.example", "http://localhost:1", "http://127.0.0.2", "http://[::1]:1"])
    assert(hides(new Client(url, { token: " s3cret\n" })));
  for (const token of ["", "Bearer s3cret", "s3cret\nmore"])
    assert.throws(() => new Client("https://shop.example", { token }), hides);
  for (const url of ["http://shop.example", "http://127.0.0.1.example"])
    assert.throws(() => new Client(url, { token: "s3cret" }), /unencrypted/);
});
