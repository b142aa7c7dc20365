import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

function installedBy(manifest: string) {
  const text = readFileSync(manifest, "utf8").replaceAll("./sdk/typescript/", "./");
  const { name, version, type, engines, exports, dependencies } = JSON.parse(text) as Record<string, unknown>;
  return { name, version, type, engines, exports, dependencies };
}

test("the manifest for git URLs describes the same package", () => {
  assert.deepEqual(installedBy("../../package.json"), installedBy("package.json"));
});
