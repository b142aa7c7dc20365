import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { test } from "node:test";

import { connect, frameOf, splitFrames } from "#internal/frames.js";
import { FromHost } from "#internal/generated/smrcloud/v1/application.js";

test("frames arrive whole, wherever the socket cuts them", () => {
  const bodies = ["one", "", "x".repeat(300), "", "last"];
  const bytes = Buffer.concat(bodies.map((body) => frameOf(Buffer.from(body))));
  for (let size = 1; size <= bytes.length; size++) {
    const received: string[] = [];
    const take = splitFrames((body) => received.push(body.toString()));
    for (let start = 0; start < bytes.length; start += size) take(bytes.subarray(start, start + size));
    assert.deepEqual(received, bodies);
  }
});

test("a run unwinds before the snapshot that arrives together with its abort", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const seen: string[] = [];
  const connection = connect(`127.0.0.1:${(server.address() as AddressInfo).port}`, ({ snapshot }) => {
    if (snapshot) {
      seen.push("snapshot");
      socket.end();
    } else queueMicrotask(() => seen.push("unwound"));
  });
  const [socket] = (await once(server, "connection")) as [Socket];
  server.close();
  const messages = [{ turns: [{ run: 1n, abort: {} }] }, { turns: [], snapshot: {} }];
  socket.write(Buffer.concat(messages.map((message) => frameOf(FromHost.encode(message).finish()))));
  assert.equal(await connection.ended, undefined);
  assert.deepEqual(seen, ["unwound", "snapshot"]);
});
