import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

import { CARELESS, emptyResult, startHost } from "./host.js";

const ENDINGS: Record<string, (host: Awaited<ReturnType<typeof startHost>>) => void> = {
  "the end of the stream": ({ socket }) => socket.end(),
  "a broken stream": ({ socket }) => socket.resetAndDestroy(),
  SIGTERM: ({ child }) => child.kill("SIGTERM"),
};

for (const [name, end] of Object.entries(ENDINGS)) {
  test(`${name} unwinds the handlers and lets the application clean up`, async () => {
    await using host = await startHost();
    await host.exchange(host.start(1n, "swallow"));
    await host.exchange(emptyResult(1n));
    end(host);
    assert.deepEqual(await host.ended, { code: 0, output: "unwound\ncleaned up\n" });
  });
}

test("an open timer does not keep the process", async () => {
  await using host = await startHost();
  await host.play("interval");
  host.socket.end();
  assert.equal((await host.ended).code, 0);
});

test("without a host the application says how to start it", () => {
  const { status, stderr } = spawnSync(process.execPath, [CARELESS], { env: {}, encoding: "utf8" });
  assert.equal(status, 2);
  assert.match(stderr, /^.*smrcloud try.*\n.*smrcloud up.*\n$/);
});

test("a host without all rules is refused", () => {
  const env = { SMRCLOUD_HOST: "unix:unused", SMRCLOUD_RULES: "deterministic,keep-fields" };
  const { status, stderr } = spawnSync(process.execPath, [CARELESS], { env, encoding: "utf8" });
  assert.equal(status, 1);
  assert.match(stderr, /release the program with the current smrcloud/);
});
