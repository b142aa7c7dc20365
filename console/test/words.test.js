import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { Description } from "../src/description";
import { uploadedPaths } from "../src/folder";
import { readBytes, readNumber, readWords, shell, withUnits } from "../src/words";

test("a shown command gives a shell the same words", () => {
  const words = ["put", "two words", "it's", "$(echo x)", "`echo`", "*", "", "a\\b;"];
  const printed = execFileSync("sh", ["-c", `printf '%s\\n' ${shell(words)}`], { encoding: "utf8" });
  assert.deepEqual(printed.split("\n").slice(0, -1), words);
  assert.deepEqual(readWords(shell(words)), words);
});

test("sizes are read as people type them, and an unclear one is refused", () => {
  const sizes = ["1,5 GB", " 512mib ", "2G", "0,125 KiB"].map((text) => readBytes(text, "it"));
  assert.deepEqual(sizes, [1.5e9, 2 ** 29, 2e9, 128]);
  for (const text of ["", "512", "-1 GB", "1,000 MB"])
    assert.throws(() => readBytes(text, "it"), /^Error: it is a/);
  assert.throws(() => readNumber("two", "it"));
});

test("the counts in a text of the ledger get units", () => {
  assert.equal(
    withUnits("1000 services, 8000 millicores, 8053063680 bytes of memory, 1073741824 of state"),
    "1000 services, 8 cores, 7.5 GiB of memory, 1 GiB of state",
  );
});

test("a typed value stays one value of its description, and an empty one removes its key", () => {
  const [text, typed] = ['\uFEFFname = "a"\r\n[wish]\r\nload = 5\r\ndata = "1 GB"', '"\n[[place]]'];
  const changed = new Description(text).with({ "wish.load": typed, "wish.data": "" });
  assert.deepEqual(
    ["name", "wish.load", "wish.data", "place"].map((path) => changed.get(path)),
    ["a", typed, undefined, undefined],
  );
  assert.equal(new Description("name = ").isReadable, false);
});

test("node_modules is uploaded only if the offer would not install it", () => {
  const paths = ["package.json", "node_modules/a/index.js"];
  assert.deepEqual(
    [[...uploadedPaths(paths, ["python3"])], [...uploadedPaths(paths, ["node"])]],
    [paths, ["package.json"]],
  );
});
