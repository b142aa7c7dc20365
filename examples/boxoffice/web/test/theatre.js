// The page on a static server, its provider, and visitors in Chromium.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { basename, extname, join } from "node:path";
import { env } from "node:process";

import axeCore from "axe-core";
import { chromium } from "playwright-core";

import { startProvider } from "../provider.js";

const TYPES = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript" };

export class Theatre {
  /** Uncaught errors of all pages. */
  faults = [];

  /** Also writes the addresses of page and provider into the description. */
  static async start(scene, flags = []) {
    const files = createServer(async ({ url }, response) => {
      const file = basename(url.split("?")[0]) || "index.html";
      const body = await readFile(join(scene.dir, "dist", file)).catch(() => undefined);
      response.writeHead(body ? 200 : 404, { "Content-Type": TYPES[extname(file)] ?? "" }).end(body);
    });
    const origin = `http://127.0.0.1:${await scene.listen(files)}`;
    const { issuer, server } = await startProvider({ port: 0, page: origin });
    scene.defer(() => server.close().closeAllConnections());
    scene.write(
      "boxoffice.toml",
      scene
        .read("boxoffice.toml")
        .replace("http://127.0.0.1:8000", origin)
        .replace("http://127.0.0.1:9000", issuer),
    );
    const onlyLoopback = [
      "--no-proxy-server",
      "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    ];
    const browser = await chromium.launch({
      executablePath: "/usr/bin/chromium",
      args: ["--disable-gpu", ...onlyLoopback, ...flags],
    });
    scene.defer(() => browser.close());
    return Object.assign(new Theatre(), { origin, issuer, browser });
  }

  /** A browser with storage of its own, or a further tab of `other`. */
  async visitor(other) {
    const page = await (other?.page.context() ?? (await this.browser.newContext())).newPage();
    page.setDefaultTimeout(60_000);
    page.on("pageerror", (error) => this.faults.push(error.message));
    await page.goto(this.origin);
    return new Visitor(page);
  }
}

/** It uses only the keyboard. */
class Visitor {
  constructor(page) {
    this.page = page;
  }

  press = (name) => this.page.getByRole("button", { name, exact: true }).press("Enter");
  seat = (number, state) => this.page.getByRole("checkbox", { name: `Seat ${number}, ${state}` });

  /** Fails as soon as the page shows another problem. */
  async sees(text) {
    const [wanted, problem] = [this.page.getByText(text), this.page.locator("#problem")];
    await wanted.or(problem).filter({ visible: true }).first().waitFor();
    assert.deepEqual(await problem.filter({ visible: true, hasNotText: text }).allTextContents(), []);
  }

  async signIn(name) {
    await this.press("Sign in");
    await this.page.getByLabel("Name").fill(name);
    await this.press("Continue");
    await this.sees("Sign out");
  }

  async openShow(title, size) {
    await this.page.getByLabel("Title").fill(title);
    await this.page.getByLabel("Number of seats").fill(String(size));
    await this.press("Open the show");
    await this.sees(`${size} of ${size} seats are free`);
  }

  async book(number) {
    await this.seat(number, "free").press("Space");
    await this.press("Book");
    await this.sees(new RegExp(`seat ${number} for .* is verified`));
    await this.seat(number, "yours").waitFor();
  }

  /** The key of the login in IndexedDB. */
  storedKey = () =>
    this.page.evaluate(async () => {
      const result = (request) =>
        new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
      const table = (await result(indexedDB.open("smrcloud")))
        .transaction("services")
        .objectStore("services");
      const signer = (await result(table.getAll())).find(({ login }) => login)?.login.signer;
      return signer && { id: signer.publicKey.join(), isExtractable: signer.privateKey.extractable };
    });

  /** Checks the accessibility of two layouts. $SCREENSHOTS names a folder for pictures of them. */
  async check(name) {
    await this.page.evaluate(axeCore.source);
    for (const [colorScheme, width] of Object.entries({ dark: 375, light: 1200 })) {
      await this.page.setViewportSize({ width, height: 800 });
      await this.page.emulateMedia({ colorScheme });
      if (env.SCREENSHOTS)
        await this.page.screenshot({
          path: join(env.SCREENSHOTS, `${name}-${colorScheme}.png`),
          fullPage: true,
        });
      const { violations } = await this.page.evaluate(() =>
        axe.run({ preload: false, resultTypes: ["violations"] }),
      );
      assert.deepEqual(
        violations.map(({ id, nodes }) => `${id} at ${nodes[0].html}`),
        [],
      );
      assert.ok(await this.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
    }
  }
}
