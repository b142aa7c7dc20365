// What ../../conformance/streams.py cannot show: schemas and signals.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { test } from "node:test";

import { Client } from "smrcloud/client";
import { z } from "zod";

/** Sends these values to each subscription, and then stays silent. Each claim has a new epoch. */
async function startGateway(...values: unknown[]) {
  const posts: Record<string, unknown>[] = [];
  const server = createServer((request, response) => {
    if (request.method === "POST") {
      void json(request).then((body) => {
        response.end(JSON.stringify({ epoch: posts.push(body as Record<string, unknown>), cursor: "0" }));
      });
      return;
    }
    assert.match(request.url ?? "", /^\/behind\/v1\/streams\/a%2Fb\?from=/);
    response.write('event: open\ndata: {"cursor":"0"}\n\n');
    for (const [index, value] of values.entries()) {
      response.write(`data: ${JSON.stringify({ number: index + 1, cursor: `${index + 1}`, value })}\n\n`);
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = new Client(`http://127.0.0.1:${(server.address() as AddressInfo).port}/behind`);
  // It waits for all subscriptions, so a test fails if it leaves one open.
  return { client, posts, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}

test("a schema checks the values of a subscription", async () => {
  await using gateway = await startGateway(1, "two");
  const { signal } = new AbortController();
  const events = await gateway.client.subscribe("a/b", { schema: z.int(), signal });
  assert.equal(events.cursor, "0");
  const seen: number[] = [];
  await assert.rejects(async () => {
    for await (const event of events) if (!event.gap) seen.push(event.value);
  }, /event 2 does not fit/);
  assert.deepEqual([seen, getEventListeners(signal, "abort")], [[1], []]);
});

test("a signal ends a subscription that waits, or has not begun", async () => {
  await using gateway = await startGateway();
  const stop = new AbortController();
  const events = await gateway.client.subscribe("a/b", { signal: stop.signal });
  setImmediate(() => stop.abort());
  for await (const event of events) assert.fail(event.cursor);
  await assert.rejects(gateway.client.subscribe("a/b", { signal: stop.signal }), { name: "AbortError" });
});

test("a worker sets a mismatch aside, and acknowledges the event at which it is stopped", async () => {
  await using gateway = await startGateway("one", 2, 3);
  const stop = new AbortController();
  const options = { schema: z.int(), attempts: 1, signal: stop.signal, onError: String };
  await gateway.client.consume("a/b", "mail", () => stop.abort(), options);
  const acknowledged = gateway.posts
    .filter((post) => post.cursor)
    .map((post) => [post.cursor, "aside" in post]);
  assert.deepEqual(acknowledged.flat(), ["1", true, "2", false]);
});

test("a handler learns that the lease is lost, and its failure then sets nothing aside", async () => {
  await using gateway = await startGateway(1);
  const stop = new AbortController();
  const handle = async (_: unknown, signal: AbortSignal) => {
    await once(signal, "abort");
    stop.abort();
    signal.throwIfAborted();
  };
  await gateway.client.consume("a/b", "mail", handle, { attempts: 1, signal: stop.signal });
  assert.deepEqual(
    gateway.posts.map((post) => post.lease_ms),
    [6000, 6000, 0],
  );
});
