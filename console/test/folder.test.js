// A new user's first hour, in Chromium. It needs the same as browser.test.js.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";

import { PYTHON, Scene } from "./scene.js";

/** A double would round it. */
const CARD = "9007199254740993";

test("in the browser alone: a Python folder with a dependency is deployed, called through its form, changed and rolled back", async (test) => {
  const dir = mkdtempSync(join(tmpdir(), "folder-"));
  test.after(() => rmSync(dir, { recursive: true }));
  const folder = project(dir);
  const index = await serveIndex(test, dir, join(folder, "sdk"));
  const scene = await Scene.start(test, [
    "serve",
    "--dir",
    ".",
    "--interpreters",
    join(dirname(realpathSync(PYTHON)), "python3"),
    "--python-index",
    index,
  ]);
  const { page } = scene;
  await scene.logIn(scene.token);
  await scene.open("New service");
  await scene.type("Name", "theatre");
  await scene.press("My files", "radio");
  await page.getByLabel("Choose a folder").setInputFiles(folder);
  await scene.sees(/^3 files/);
  await scene.type("Note of the release", "Opening night");
  await scene.check("folder");
  await scene.finish("Review and deploy", "Deploy");
  await scene.sees("Right now");
  assert.equal(await book(scene, "Ann"), "Hello, Ann!");
  await scene.check("form");

  const app = join(folder, "app.py");
  writeFileSync(app, readFileSync(app, "utf8").replace("Hello", "Welcome"));
  await scene.open("Change");
  await page.getByLabel("Choose a folder").setInputFiles(folder);
  await scene.type("Note of the release", "A warmer greeting");
  await scene.check("change");
  await scene.finish("Review and apply", "Apply");
  await scene.sees("Right now");
  assert.equal(await book(scene, "Bob"), "Welcome, Bob!");
  await scene.open("Releases");
  await scene.finish("Go back: Return to release 1", "Go back");
  await scene.sees("back to 1");
  assert.deepEqual(await page.locator("[data-name=Note]").allTextContents(), [
    "Opening night",
    "A warmer greeting",
    "Opening night",
  ]);
  await scene.check("notes");
  assert.equal(await book(scene, "Cy"), "Hello, Cy!");

  await test.test("each printed line appears once, apart from those of the replicas", () => logs(scene));
  await test.test("a timer is parked, retried and removed", () => timers(scene));
  await test.test("the shown command works on a machine that the service has never seen", () =>
    terminal(scene),
  );
  assert.deepEqual(scene.faults, []);
});

async function serveIndex(test, cwd, sdk) {
  const server = spawn(PYTHON, [join(import.meta.dirname, "index.py"), sdk], {
    cwd,
    stdio: ["ignore", "pipe", "ignore"],
  });
  test.after(() => server.kill());
  const [url] = await Promise.race([once(createInterface(server.stdout), "line"), once(server, "exit")]);
  assert.match(`${url}`, /^http/, "index.py has failed");
  return url;
}

/** With the files that have to stay on the user's machine. */
function project(dir) {
  const folder = join(dir, "theatre");
  cpSync(join(import.meta.dirname, "theatre"), folder, { recursive: true });
  for (const path of [
    ".env",
    ".git/HEAD",
    ".venv/pyvenv.cfg",
    "env/pyvenv.cfg",
    "env/lib/a.py",
    "__pycache__/app.pyc",
    "client.key",
  ]) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), "private");
  }
  return folder;
}

/** Returns the greeting. */
async function book(scene, guest) {
  await scene.open("Call");
  await scene.type("guest", guest);
  await scene.press("Send");
  await scene.sees("“card” is a whole number");
  await scene.type("card", CARD);
  await scene.press("Add to seats");
  await scene.press("Add to seats");
  const seat = scene.page.getByRole("group", { name: "seats 2" });
  await seat.getByLabel("row").fill("7");
  await seat.getByLabel("area").selectOption("balcony");
  await scene.press("Remove seats 1");
  await scene.press("post (optional)", "checkbox");
  await scene.type("city", "Bad Ems");
  await scene.page.getByLabel("floor").selectOption("text");
  await scene.type("floor as text", "2");
  const answer = await scene.send();
  const { greeting, seats, post } = JSON.parse(answer);
  assert.ok(answer.includes(`"card": ${CARD}`), answer);
  assert.deepEqual(
    [seats, post],
    [[{ row: 7, area: "balcony", wheelchair: false }], { city: "Bad Ems", floor: "2" }],
  );
  return greeting;
}

async function logs(scene) {
  const printed = () => scene.page.getByText("booked for").allTextContents();
  await scene.open("Logs");
  await scene.sees("booked for Cy");
  assert.deepEqual(await printed(), ["booked for Ann", "booked for Bob", "booked for Cy"]);
  await scene.check("printed");
  await scene.page.getByLabel("Source").selectOption("All replicas");
  await scene.sees("connected to peer");
  assert.deepEqual(await printed(), []);
  await scene.check("replica-logs");
}

async function timers(scene) {
  await scene.open("Timers");
  for (const [action, what, result] of [
    ["Park", "all timers of expire", "3 timers parked"],
    ["Retry", "the timer hold/Ann", "1 timer scheduled again"],
    ["Remove", "the timer hold/Bob", "1 timer cancelled"],
  ]) {
    assert.equal(await scene.perform(`${action}: ${action} ${what}`, action), `${result}.`);
  }
  await scene.check("timers");
  assert.deepEqual(await scene.page.locator("[data-name=Timer]").allTextContents(), ["hold/Cy", "hold/Ann"]);
}

async function terminal(scene) {
  await book(scene, "Di");
  const shown = await scene.page.getByText("smrcloud call theatre").textContent();
  assert.match(
    scene.shell(shown.replace(/ --at \S+$/, "")),
    new RegExp(`^{"card":${CARD},"greeting":"Hello, Di!"`),
  );
  assert.equal(
    scene.shell("smrcloud logs theatre --only application").match(/Z {2}booked for Di\n/g).length,
    2,
  );
}
