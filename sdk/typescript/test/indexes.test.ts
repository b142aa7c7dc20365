import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";

import { Application, type Context, pageOf } from "smrcloud";
import { Service } from "smrcloud/testing";
import { z } from "zod";

import { describeRow, findFields } from "#internal/row-schema.js";

import { startHost } from "./host.js";
import { Stay } from "./ward.js";

const WARD = join(import.meta.dirname, "ward.js");
const stays = new Application("test", { atomic: true }).table("stays", { schema: Stay });

test("a client follows the cursor through pages with dates", async () => {
  await using ward = new Service([process.execPath, WARD]);
  const stay = (ms: number) => ({ place: { ward: "east" }, admitted: new Date(ms) });
  for (const [key, ms] of Object.entries({ ann: 1500, bob: 999, zoe: 1000 }))
    await ward.command("admit", { key, stay: stay(ms) });
  const since = (cursor?: string | null) =>
    ward.command("since", { start: new Date(1000), cursor }, { output: pageOf(Stay) });
  const first = await since();
  assert.deepEqual(first?.rows, [{ key: "zoe", value: stay(1000) }]);
  assert.deepEqual(await since(first.cursor), { rows: [{ key: "ann", value: stay(1500) }], cursor: null });
});

test("the compiler and the declaration both name a wrong field", () => {
  assert.throws(
    // @ts-expect-error The field is misspelt.
    () => stays.index("by", ["previous.place.wart"]),
    /"by" of "stays".*no field "wart"; it has ward/,
  );
  // @ts-expect-error An object has no order.
  assert.throws(() => stays.index("by", ["place"]), /"place" is not stored as text/);
  // @ts-expect-error The fields are no array.
  assert.throws(() => stays.index("by", "admitted"), /needs an array of fields/);
});

test("a query that does not fit its index is explained", async () => {
  const index = stays.index("by", ["admitted"]);
  // Each query fails before it uses the context.
  const ctx = Object.create(null) as Context;
  // @ts-expect-error There is one field.
  await assert.rejects(index.get(ctx, [new Date(), 1]), /at most 1 values/);
  // @ts-expect-error The bound is no date.
  await assert.rejects(index.range(ctx, [], { start: NaN }), /NaN/);
  await assert.rejects(index.prefix(ctx, [], { startsWith: "2027" }), /use range/);
});

test("the declaration has the schemas of rows, and the greatest age of events", async () => {
  await using ward = await startHost(WARD);
  assert.equal(ward.declaration?.version, 6);
  assert.match(ward.declaration.containers[0]?.rowSchema ?? "", /"format":"date-time"/);
  assert.match(ward.declaration.schemas.sinceOutputValue ?? "", /"admitted".*schemas\/sinceOutputValue/);
  await using aging = await startHost(join(import.meta.dirname, "exposing.js"), { AGE_MS: "60000" });
  assert.equal(aging.declaration?.version, 6);
  assert.equal(aging.declaration.containers[1]?.stream?.ageMsMax, 60_000n);
});

test("an index declares what is read from a row without its field", () => {
  const Desk = z.object({ floor: z.int().default(1) });
  const Ticket = z.object({
    status: z.string().default("open").nullable(),
    title: z.string().nullable().default(null),
    token: z.string().default(() => String(Math.random())),
    opened: z.date().default(new Date(0)),
    seal: z.instanceof(Uint8Array).refine(Boolean).default(Uint8Array.of(255)),
    desk: Desk.prefault({}),
    spare: Desk.default({ floor: 2 }),
  });
  const expected = {
    status: [[0, '"open"', false]],
    title: [],
    token: [[0, undefined, true]],
    opened: [[0, undefined, true]],
    seal: [[0, '{"base64":"/w=="}', true]],
    "desk.floor": [0, 1].map((depth) => [depth, "1", true]),
    "spare.floor": [
      [0, "2", true],
      [1, "1", true],
    ],
  };
  const found = findFields(Ticket, Object.keys(expected), "index").map(({ defaults }) =>
    defaults.map(({ depth, value, replacesNull }) => [depth, value, replacesNull]),
  );
  assert.deepEqual(found, Object.values(expected));
});

test("the schema of a row has the formats that an import knows", () => {
  const Row = z.object({
    decimal: z.string().regex(/^\d+$/).meta({ format: "decimal" }),
    binary: z.instanceof(Uint8Array),
    byte: z.base64(),
    date: z.iso.date(),
    "date-time": z.date(),
    "local-date-time": z.iso.datetime({ local: true }),
  });
  const { properties } = JSON.parse(describeRow(Row) ?? "") as {
    properties: Record<string, { format: string }>;
  };
  assert.deepEqual(
    Object.values(properties).map(({ format }) => format),
    Object.keys(Row.shape),
  );
});
