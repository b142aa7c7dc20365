// The console in Chromium, with real servers. It needs root, bubblewrap, $SMRCLOUD, and the built Python SDK.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { kill } from "node:process";
import { test } from "node:test";

import { PYTHON, Scene } from "./scene.js";

const ROOT = resolve(import.meta.dirname, "../..");
const MARKUP = "<marquee><script>alert(1)</script>";
const CLINIC = readFileSync(join(ROOT, "examples/clinic/python/clinic.py"), "utf8");

async function choose(scene, source) {
  const file = { name: "clinic.py", mimeType: "text/plain", buffer: Buffer.from(source) };
  await scene.page.getByLabel("Choose files").setInputFiles(file);
}

test("a provider adds a customer, who deploys the clinic, releases it again and goes back", async (test) => {
  const scene = await Scene.start(test, ["serve", "--dir", ".", "--interpreters", PYTHON]);
  const { page } = scene;
  await scene.logIn(`SMRCLOUD-TOKEN-${"0".repeat(64)}`);
  await scene.sees("unknown, revoked or expired");
  await scene.check("login");
  await scene.logIn(` ${scene.token}\n`);
  await scene.open("Customers");
  await scene.press("Add a customer");
  await scene.type("Name", "ann");
  await scene.type("Memory", "7,5 gib");
  await scene.press("Add a customer");
  await scene.sees("of 7.5 GiB");
  await scene.check("customers");
  await scene.open("Fleet");
  await scene.check("places");
  await scene.open("Tokens");
  await page.getByLabel("Customer").selectOption("ann");
  await scene.press("Add a token");
  await page.getByLabel("Role").selectOption("own");
  await scene.press("Add a token");
  const token = await page.getByText(/^SMRCLOUD-TOKEN-/).textContent();
  await scene.press("Close");
  await scene.check("tokens");
  await scene.press("Log out");
  await scene.logIn(token);
  await scene.open("Services");
  await scene.check("empty");

  await scene.open("New service");
  await scene.type("Name", MARKUP);
  await page.locator(".notice.warn").waitFor();
  await scene.type("Name", "clinic");
  await scene.press("The loss of a zone", "checkbox");
  await scene.sees("The nearest that can be met");
  await scene.check("clash");
  const began = Date.now();
  await scene.press("The loss of a zone", "checkbox");
  await scene.type("Answers within", "500 ms");
  await scene.press("My files", "radio");
  await choose(scene, CLINIC.replace("    slots.put(", "    print(doctor, flush=True)\n    slots.put("));
  await scene.sees("4 replicas with");
  await scene.check("new");
  await scene.finish("Review and deploy", "Deploy");
  await scene.sees("Tolerates 1 more failure");
  await killReplica(
    test,
    scene,
    JSON.parse(scene.run("status", "--json")).services.find(({ name }) => name !== "ledger").name,
  );
  await scene.open("Call");
  assert.equal(await scene.call(`create 9:00 ${MARKUP}`), "ok");
  assert.deepEqual([await scene.call("book 9:00 Ann"), await scene.call("book 9:00 Bob")], ["ok", "taken"]);
  await scene.sees("Verified in this browser");
  await scene.open("Change");
  await choose(scene, CLINIC.replace('"taken"', '"sold out"'));
  await scene.finish("Review and apply", "Apply");
  await scene.open("Call");
  assert.equal(await scene.call("book 9:00 Bob"), "sold out");
  await scene.open("Releases");
  await scene.finish("Go back: Return to release 1", "Go back");
  await scene.open("Call");
  assert.equal(await scene.call("book 9:00 Bob"), "taken");
  test.diagnostic(`from the form to the first release again: ${Date.now() - began} ms`);
  assert.equal(await scene.call("list"), `9:00 ${MARKUP} Ann\n`);
  await scene.check("call");

  await page.route(/\/call$/, async (route) => {
    const json = await (await route.fetch()).json();
    await route.fulfill({ json: { ...json, proof: json.proof.replace(/("outcome": "\w+)\w\w"/, '$100"') } });
  });
  await scene.press("Send");
  await scene.sees("The proof is wrong");
  await scene.open("Logs");
  await scene.sees(MARKUP);
  await scene.check("logs");
  await scene.open("Data");
  await scene.press("slots");
  await scene.sees(MARKUP);
  await scene.check("data");
  await scene.open("Overview");
  await scene.check("overview");

  await scene.open("Change");
  await choose(scene, CLINIC.replace('"taken"', 'str(__import__("time").monotonic_ns())'));
  await scene.press("Review and apply");
  await page.getByRole("dialog").waitFor();
  await scene.press("Apply");
  await scene.sees("Save the script");
  await scene.check("finding");
  await scene.press("Close");
  await scene.open("Releases");
  await scene.check("releases");
  await scene.open("Backups");
  await scene.finish("Back up", "Back up");
  await scene.sees("Download");
  await scene.check("backups");
  for (const name of ["Usage", "Audit log", "Services"]) {
    await scene.open(name);
    await scene.check(name.toLowerCase());
  }
  await scene.open("clinic");
  await scene.open("Manage");
  await scene.check("manage");
  await scene.press("Erase");
  await page.getByRole("dialog").getByRole("button", { name: "Erase", disabled: true }).waitFor();
  await scene.type("Type clinic to confirm", "clinic");
  await scene.check("erase");
  await scene.press("Erase");
  await scene.sees("There is no such service");
  assert.deepEqual(scene.faults, []);
});

/** The supervisor may start it again between two polls. Then the page shows only its return. */
async function killReplica(test, scene, name) {
  assert.equal(await scene.page.getByText(/Replica 2 is/).count(), 0);
  kill(JSON.parse(scene.run("status", name, "--json")).replicas[2].pid, "SIGKILL");
  const killed = Date.now();
  await scene.sees(/Replica 2 is (down|back)/);
  test.diagnostic(`a killed replica shows after ${Date.now() - killed} ms`);
  await scene.sees("Replica 2 is back");
  test.diagnostic(`it has returned, and shows so, after ${Date.now() - killed} ms`);
}

test("one operator sees a lost zone and its return, and that the page is cut off", async (test) => {
  const scene = await Scene.start(test, ["console"]);
  const file = join(scene.dir, "desk.toml");
  const places = ["berlin", "oslo", "paris", "rome"].map((name) => `[[place]]\nname = "${name}"\n`).join("");
  writeFileSync(
    file,
    `name = "desk"\n[application]\nbuiltin = "kv"\n[wish]\nsurvives = ["zone", "intruder"]\nanswers_within = "50 ms"\nload = 2000\n${places}`,
  );
  await scene.page.goto(`${scene.address}#${scene.token}`);
  await scene.sees("No services yet");
  assert.doesNotMatch(scene.page.url(), /TOKEN/);
  scene.run("up", file, "--detach");
  await scene.open("desk");
  await scene.open("Call");
  assert.equal(await scene.call(`put a ${MARKUP}`), "ok");
  await scene.sees("Verified in this browser");
  await scene.open("Timers");
  await scene.sees("has set no timers");
  await scene.open("Backups");
  await scene.check("local-backups");
  await scene.open("Overview");
  scene.run(
    "bench",
    "desk",
    "--workload",
    join(ROOT, "examples/ycsb/workload_a"),
    "--seconds",
    "20",
    "--clients",
    "2",
  );
  await scene.sees("Survives the loss of a zone");
  await scene.press("2 min", "radio");
  await scene.sees("The last 2 minutes");
  await scene.check("local");
  await killReplica(test, scene, "desk");

  const { pid } = JSON.parse(scene.run("status", "desk", "--json")).replicas[1];
  for (const [signal, text] of [
    ["SIGSTOP", "tolerates no failure"],
    ["SIGCONT", "Tolerates 1 more failure"],
  ]) {
    const began = Date.now();
    kill(pid, signal);
    await scene.sees(text);
    test.diagnostic(`${signal} shows after ${Date.now() - began} ms`);
    if (signal === "SIGSTOP") await scene.check("degraded");
  }
  scene.isCutOff = true;
  await scene.sees("Cut off since");
  await scene.check("cut-off");
  scene.isCutOff = false;
  await scene.page.getByText("Cut off since").waitFor({ state: "hidden" });
  assert.deepEqual(scene.faults, []);
});
