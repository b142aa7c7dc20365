// The page in Chromium, with a real provider and a service under pbft.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scene, until } from "./scene.js";
import { Theatre } from "./theatre.js";

test("the box office in Chromium", async (t) => {
  const scene = new Scene(t);
  const theatre = await Theatre.start(scene);
  await scene.deploy("boxoffice");
  assert.match(await scene.shell("smrcloud plan boxoffice.toml"), /pbft/);
  await scene.shell("tsc; npm run build");
  const [cleo, ann] = [await theatre.visitor(), await theatre.visitor()];
  await cleo.signIn("Cleo");
  await cleo.openShow("La Traviata", 60);
  await ann.signIn("<i>Ann");

  await t.test("a user books a seat, and a second browser sees it go", async () => {
    await ann.book(14);
    await cleo.seat(14, "taken").waitFor();
    await cleo.sees("<i>Ann, seat 14");
    assert.equal(ann.page.workers().length, 1);
    assert.equal(ann.page.url(), `${theatre.origin}/`);
  });

  await t.test("the page is accessible", async () => {
    await cleo.book(26);
    await cleo.seat(35, "free").press("Space");
    await cleo.check("clerk");
  });

  await t.test("a forged answer is not shown, and the repeat gets the one booking", async () => {
    const forge = async (route) => {
      const response = await route.fetch();
      const body = await response.body();
      body.write("Eve", body.indexOf("Ann"));
      await route.fulfill({ response, body });
    };
    await ann.page.route("**/v1/envelopes", forge, { times: 1 });
    await assert.rejects(ann.book(15), /the service key has not signed it/);
    await ann.page.reload();
    await ann.press("Try again");
    await ann.sees("Booking 3: seat 15 for <i>Ann");
  });

  await t.test(
    "a response to no sign-in of this browser changes nothing, and a page works without its worker",
    async () => {
      const before = await ann.storedKey();
      await scene.shell("rm dist/smrcloud-worker.js");
      await ann.page.goto(`${theatre.origin}/?code=a&state=b`);
      await ann.sees("La Traviata, seat 15");
      assert.deepEqual(await ann.storedKey(), { id: before.id, isExtractable: false });
    },
  );

  await t.test("a login is renewed with a new key before it ends", async () => {
    const before = await ann.storedKey();
    await ann.page.clock.setSystemTime(Date.now() + 45 * 60_000);
    await until("the renewal", async () => (await ann.storedKey()).id !== before.id);
    await ann.book(16);
  });

  await t.test("a sign-out reaches all tabs, which still follow the seats", async () => {
    const tab = await theatre.visitor(ann);
    await tab.sees("La Traviata, seat 14");
    await ann.press("Sign out");
    await tab.sees("Sign in to see them");
    assert.equal(await tab.storedKey(), undefined);
    await cleo.press("Book"); // Her choice has outlasted the updates.
    await tab.seat(35, "taken").waitFor();
  });

  await t.test("a page for an earlier service asks to be generated again", async () => {
    const { service } = await scene.json("descriptor boxoffice-web");
    scene.write("dist/main.js", scene.read("dist/main.js").replace(service, "1".repeat(64)));
    await cleo.page.reload();
    await cleo.sees("must be generated again");
  });

  assert.deepEqual(theatre.faults, []);
});
