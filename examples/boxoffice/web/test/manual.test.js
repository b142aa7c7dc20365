// The files of docs/coding/web.md, under `smrcloud dev`.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Scene } from "./scene.js";
import { Theatre } from "./theatre.js";

const MANUAL = readFileSync(new URL("../../../../docs/coding/web.md", import.meta.url), "utf8");
const codeIn = (language) => MANUAL.split(`\`\`\`${language}\n`)[1].split("```")[0];

test("the page of the manual signs in without a provider, and posts", async (t) => {
  const scene = new Scene(t);
  const theatre = await Theatre.start(scene);
  await scene.shell("rm boxoffice.toml page/*; mkdir dist");
  scene.write("wall.py", codeIn("python"));
  scene.write(
    "wall.toml",
    codeIn("toml")
      .replace("http://127.0.0.1:8000", theatre.origin)
      .replace("https://login.example.org", theatre.issuer),
  );
  scene.write("dist/index.html", codeIn("html"));
  scene.write("page/page.ts", codeIn("ts"));
  await scene.start("dev");
  const [generate, bundle] = [/^smrcloud client .*\.ts/m, /esbuild .*--outdir=/].map((line) =>
    line.exec(MANUAL),
  );
  await scene.shell(`cd page; ${generate}; tsc; ${bundle}../dist`);

  const ann = await theatre.visitor();
  const connected = () => ann.page.waitForFunction(() => Boolean(document.querySelector("button")?.onclick));
  await connected();
  await ann.press("Post");
  await ann.page.locator("input[name=user]").fill("ann");
  await ann.page.locator("input[name=name]").fill("Ann");
  await ann.page.keyboard.press("Enter");
  await ann.page.getByLabel("Text").fill("hello");
  await connected();
  await ann.press("Post");
  await ann.sees("Ann: hello");
  assert.deepEqual(theatre.faults, []);
});
