// Backups, prices, tokens and the fleet, in Chromium. It needs the same as browser.test.js.

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { Scene } from "./scene.js";

test("an offer with one small service", async (test) => {
  const scene = await Scene.start(test, ["serve", "--dir", "."]);
  scene.shell("smrcloud prices --currency EUR --core 20 --memory 4 --state 0");
  await scene.logIn(scene.token);
  await scene.open("New service");
  await describe(scene, "shop");
  await scene.press(/^Its owners/, "checkbox");
  await scene.sees("€12.00");
  await scene.check("price");
  await scene.finish("Review and deploy", "Deploy");
  await test.test("a stated list shuts out its owner, until the owner changes that", () => owner(scene));
  await test.test("an erased service returns from its last backup, and from the file of that", () =>
    backups(scene),
  );
  await test.test("the fleet shows its services, and then its troubles", () => fleet(scene));
  await test.test("a token for one service sees only that one, with its price", () => limitedToken(scene));
  assert.deepEqual(scene.faults, []);
});

test("a service returns to an earlier time", async (test) => {
  const scene = await Scene.start(test, ["serve", "--dir", ".", "--archive", "archive.toml"], {
    "archive.toml": "[backups]\nto = 'store'\npassphrase_file = 'passphrase'",
    "shop.toml": "name = 'shop'\n[application]\nbuiltin = 'kv'\n[wish]\nfaults = 0",
    passphrase: "secret",
  });
  scene.shell(`smrcloud up ${scene.dir}/shop.toml; smrcloud call shop put a right`);
  await scene.logIn(scene.token);
  await scene.open("Backups");
  await scene.press(/^Return: .* shop/);
  // The field has whole seconds, in the zone of the browser.
  const time = new Date(Date.now() + 1000);
  await scene.type("Time", time.toLocaleString("sv").replace(" ", "T").replace(/:00$/, ""));
  await scene.check("earlier-time");
  await setTimeout(Math.max(0, time - Date.now()));
  scene.shell("smrcloud call shop put a wrong; smrcloud down shop");
  await scene.press("Return");
  await scene.sees(/^Done in/);
  assert.equal(scene.shell("smrcloud call shop-copy get a").trim(), "right");
  assert.deepEqual(scene.faults, []);
});

async function describe(scene, name) {
  await scene.page.getByText("The description as text").click();
  await scene.type(
    "The description as text",
    `name = "${name}"\n[application]\nbuiltin = "kv"\n[wish]\nfaults = 0`,
  );
}

async function owner(scene) {
  await scene.open("Call");
  await scene.sees("not among the clients");
  await scene.check("shut-out");
  await scene.finish("Let owners in", "Let owners in");
  assert.equal(await scene.call("put a kept"), "ok");
}

async function backups(scene) {
  const [file, { page }] = [join(scene.dir, "shop.backup"), scene];
  const confirm = async (opening, confirming) => {
    await scene.press(opening);
    await scene.type("Type shop to confirm", "shop");
    await scene.press(confirming);
  };
  const hasState = async () => {
    await scene.open("Call");
    assert.equal(await scene.call("get a"), "kept");
    await scene.open("Services");
    await scene.sees("New service");
  };
  await scene.open("Manage");
  await confirm("Erase", "Erase");
  await scene.sees("There is no such service");
  await scene.open("Backups");
  await scene.sees("Expires in 7 days");
  await scene.check("all-backups");
  const [download] = await Promise.all([page.waitForEvent("download"), scene.press(/^Download/)]);
  await download.saveAs(file);
  await scene.finish(/^Restore:/, "Restore");
  await hasState();

  await scene.open("Backups");
  await confirm(/^Delete:/, "Delete");
  await scene.sees("None yet");
  await scene.open("Restore a file");
  await page.getByLabel("Choose the backup").setInputFiles(file);
  await describe(scene, "from-file");
  await scene.check("restore");
  await scene.finish("Review and deploy", "Deploy");
  await hasState();
}

/** An offer on one machine has no dead place, so the troubles are written into its reply. */
async function fleet(scene) {
  await scene.open("Fleet");
  await scene.press("Show all", "checkbox");
  await scene.sees("provider/from-file");
  await scene.press("Show all", "checkbox");
  await scene.page.route(/\/v1\/fleet$/, async (route) => {
    const json = await (await route.fetch()).json();
    const [since, [place], [service]] = [json.now_ms - 3_600_000, json.places, json.services];
    const capacity = { replicas: 60, millicores: 14_000, memory_bytes: 2 ** 36 };
    json.places.push({
      ...place,
      name: "berlin-1",
      capacity,
      health: "dead",
      health_since_ms: since,
      trouble: "ssh: the connection timed out",
    });
    json.services.push({
      ...service,
      customer: "ann",
      name: "shop",
      verdict: "degraded",
      summary: "replica 2 is out of reach",
      operation: { id: 7, kind: "move", began_ms: since },
    });
    json.alerts.unshift({
      severity: "critical",
      kind: "operation_stuck",
      subject: "ann/shop",
      text: "its move does not end",
    });
    await route.fulfill({ json });
  });
  for (const text of [
    "Critical: ann/shop",
    "dead for 60 min",
    "Replica 2 is out of reach",
    "60 min ago stuck",
  ])
    await scene.sees(text);
  await scene.check("fleet");
  await scene.page.unrouteAll({ behavior: "wait" });
}

async function limitedToken(scene) {
  await scene.open("Tokens");
  await scene.press("Add a token");
  await scene.type("Only for these services", "from-file");
  await scene.page.getByLabel("Role").selectOption("own");
  await scene.check("new-token");
  await scene.press("Add a token");
  const token = await scene.page.getByText(/^SMRCLOUD-TOKEN-/).textContent();
  await scene.press("Close");
  await scene.press("Log out");
  await scene.logIn(token);
  await scene.sees("from-file");
  assert.deepEqual(await scene.page.locator("nav a, td a").allTextContents(), [
    "Services",
    "Backups",
    "Usage",
    "from-file",
  ]);
  await scene.open("Usage");
  await scene.sees("€0.0");
  await scene.check("priced-usage");
}
