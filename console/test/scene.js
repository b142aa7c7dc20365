// Servers of the command in $SMRCLOUD, and Chromium, which reaches them below a path of a proxy.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { env } from "node:process";
import { createInterface } from "node:readline";

import axeCore from "axe-core";
import { chromium } from "playwright-core";

export const PYTHON = join(import.meta.dirname, "../../sdk/python/.build/venv/bin/python3");

const PREFIX = "/below/a/path";

const VIEWS = { wide: { width: 1240, height: 800 }, narrow: { width: 375, height: 700 } };

export class Scene {
  dir = mkdtempSync(join(tmpdir(), "console-"));
  /** The proxy answers nothing while it is set. */
  isCutOff = false;
  faults = [];

  /** Starts `smrcloud` with these words, and opens its page. All ends with the test. `files` are secrets. */
  static async start(test, words, files = {}) {
    const scene = new Scene();
    for (const [name, text] of Object.entries(files))
      writeFileSync(join(scene.dir, name), text, { mode: 0o600 });
    const server = spawn(env.SMRCLOUD, [...words, "--json", "--listen", "127.0.0.1:0"], {
      cwd: scene.dir,
      env: scene.env(),
      stdio: ["ignore", "pipe", "ignore"],
    });
    const proxy = createServer((asked, response) => scene.forward(asked, response)).listen(0, "127.0.0.1");
    const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu"] });
    test.after(async () => {
      await browser.close();
      proxy.close().closeAllConnections();
      server.kill("SIGKILL");
      for (const name of readdirSync(join(scene.dir, "services"))) scene.run("down", name, "--erase");
      rmSync(scene.dir, { recursive: true });
    });
    const [line] = await once(createInterface(server.stdout), "line");
    Object.assign(scene, JSON.parse(line), { page: await browser.newPage({ viewport: VIEWS.wide }) });
    scene.page.setDefaultTimeout(120_000);
    scene.page.on("pageerror", (error) => scene.faults.push(error.message));
    scene.page.on(
      "console",
      (message) => /Policy|Trusted/.test(message.text()) && scene.faults.push(message.text()),
    );
    scene.address = `http://127.0.0.1:${proxy.address().port}${PREFIX}/`;
    await scene.page.goto(scene.address);
    return scene;
  }

  env = () => ({ ...env, SMRCLOUD_HOME: this.dir });

  run = (...words) => execFileSync(env.SMRCLOUD, words, { env: this.env(), encoding: "utf8", stdio: "pipe" });

  /** Runs a line in which `smrcloud` has the provider's login and `--at`, in a home of its own. */
  shell(line) {
    const login = `echo ${this.token} | $SMRCLOUD login ${this.url} >&2`;
    const script = `${login}; smrcloud() { $SMRCLOUD "$@" --at ${this.url}; }; ${line}`;
    return execFileSync("sh", ["-ec", script], {
      env: { ...env, SMRCLOUD_HOME: join(this.dir, "laptop") },
      encoding: "utf8",
      stdio: "pipe",
    });
  }

  forward(asked, response) {
    if (this.isCutOff || !asked.url.startsWith(PREFIX)) return asked.socket.destroy();
    const { method, headers } = asked;
    const passed = request(this.url + asked.url.slice(PREFIX.length), { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    );
    asked.pipe(passed).on("error", () => asked.socket.destroy());
  }

  /** Within the dialog, while one is open. */
  async control(find) {
    const dialog = this.page.getByRole("dialog");
    return find((await dialog.count()) > 0 ? dialog : this.page);
  }

  /** It uses the keyboard. */
  async press(name, role = "button") {
    const control = (
      await this.control((it) => it.getByRole(role, { name, exact: true, disabled: false }))
    ).first();
    await control.press(["radio", "checkbox"].includes(role) ? "Space" : "Enter");
  }

  /** A tab of a service precedes the page of the same name. */
  async open(name) {
    await this.page.getByRole("link", { name, exact: true }).last().press("Enter");
  }

  /** Opens a dialog with the first button, confirms it with the second, and returns its result. */
  async perform(opening, confirming) {
    const dialog = this.page.getByRole("dialog");
    await this.press(opening);
    await dialog.waitFor();
    await this.press(confirming);
    const result = await dialog.locator(".notice.good, .notice.bad").textContent();
    await this.press(/^(Close|Cancel)$/);
    await this.page.locator("dialog").waitFor({ state: "detached" });
    return result;
  }

  finish = async (...steps) => assert.match(await this.perform(...steps), /^Done in/);

  type = async (label, text) =>
    (await this.control((it) => it.getByLabel(label, { exact: true }))).fill(text);

  sees = (text) => this.page.getByText(text).filter({ visible: true }).first().waitFor();

  async logIn(token) {
    await this.type("Token", token);
    await this.press("Log in");
  }

  async call(command) {
    await this.sees(/^Send$/);
    const forms = this.page.getByLabel("Form", { exact: true });
    if ((await forms.count()) > 0) await forms.selectOption("");
    await this.type("Command", command);
    return this.send();
  }

  async send() {
    await Promise.all([this.page.waitForResponse(/\/call$/), this.press("Send")]);
    return this.page.locator(".answer").textContent();
  }

  /** Checks the page when it is wide and light, and when it is narrow and dark. $SCREENSHOTS names a folder for all four. */
  async check(name) {
    await this.page
      .getByText(/^(Loading|Planning)$/)
      .first()
      .waitFor({ state: "hidden" });
    await this.page.evaluate(axeCore.source);
    for (const [width, colorScheme] of [
      ["narrow", "light"],
      ["narrow", "dark"],
      ["wide", "dark"],
      ["wide", "light"],
    ]) {
      await this.page.setViewportSize(VIEWS[width]);
      await this.page.emulateMedia({ colorScheme });
      if (env.SCREENSHOTS)
        await this.page.screenshot({
          path: join(env.SCREENSHOTS, `${name}-${width}-${colorScheme}.png`),
          fullPage: true,
          caret: "initial",
        });
      if ((width === "wide") !== (colorScheme === "light")) continue;
      const { violations } = await this.page.evaluate(() =>
        axe.run({ preload: false, resultTypes: ["violations"] }),
      );
      const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
      this.faults.push(...serious.map(({ id, nodes }) => `${name}, ${width}: ${id} at ${nodes[0].html}`));
      if (await this.page.evaluate(() => document.documentElement.scrollWidth > innerWidth))
        this.faults.push(`${name} is too wide`);
    }
    assert.equal(await this.page.locator("main :is(script, marquee)").count(), 0, name);
  }
}
