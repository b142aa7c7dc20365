import assert from "node:assert/strict";
import { test } from "node:test";

import { ExactNumber, type Schema } from "smrcloud";
import { z } from "zod";

import { writeValue } from "#internal/json.js";
import { keepUnknownInClones } from "#internal/unknown-fields.js";
import { type Losses, type Owner, Values } from "#internal/values.js";

function values<Value>(schema?: Schema<unknown, Value>, kind: Owner["kind"] = "table", losses?: Losses) {
  const codec = new Values({ kind, name: "rows" }, { schema }, losses);
  return {
    read: (stored: unknown) => codec.decode(Buffer.from(JSON.stringify(stored))),
    write: (value: unknown): unknown => JSON.parse(codec.encode(value as Value).toString()),
  };
}

class Money {
  constructor(readonly cents: number) {}
}

const Cents = z.object({ cents: z.int() });
const at = new Date(1_800_000_000_123);

test("a write that would be read as another value is refused or warned of once, by its field", (t) => {
  const cases: [z.ZodType, unknown, RegExp][] = [
    [z.unknown(), new Money(1), /table rows: field `a\[0\]` is of type Money, and would be read as Object/],
    [Cents, { cents: 1, note: "x" }, /`a\[0\].note` would be missing/],
    [z.union([Cents, Cents.extend({ refund: z.boolean() })]), { cents: 1, refund: true }, /`a\[0\].refund`/],
    [z.int().transform((euros) => 100 * euros), 49, /`a\[0\]` would be changed/],
    [z.int().catch(0), 0.5, /`a\[0\]` would be changed/],
    [z.unknown(), { pin: "4711", toJSON: () => "***" }, /`a\[0\]` is of type Object/],
  ];
  const warn = t.mock.method(console, "warn", () => undefined).mock;
  for (const [item, given, reason] of cases) {
    const [schema, value] = [z.object({ a: z.array(item) }), { a: [given, given] }];
    assert.throws(() => values(schema).write(value), reason);
    warn.resetCalls();
    const { write } = values(schema, "table", "warned");
    assert.equal(JSON.stringify([write(value), write(value)]), JSON.stringify([value, value]));
    assert.equal(warn.callCount(), 1);
    assert.match(String(warn.calls[0]?.arguments[0]), reason);
  }
});

test("a value without a form in JSON is always refused by its field", () => {
  for (const given of [new Map(), new Set(), undefined, NaN, 1n, String, at, new Date(NaN)]) {
    const value = { before: { x: [] }, a: [{}, given] };
    assert.throws(() => values(undefined, "table", "warned").write(value), /field `a\[1\]`/);
  }
});

test("absent fields, exact numbers and rebuilt instances are no differences", () => {
  assert.deepEqual(values().write({ a: undefined, b: -0, [Symbol()]: 1 }), { b: 0 });
  assert.deepEqual(values(Cents.transform(({ cents }) => new Money(cents))).write(new Money(1)), {
    cents: 1,
  });
  const exact = new Values({ kind: "cell", name: "sum" }, { exactNumbers: true });
  assert.equal(exact.encode([1, 2n, new ExactNumber("1.50")]).toString(), "[1,2,1.50]");
});

test("a default is stored, so each read gives the same one", () => {
  const { read, write } = values(z.object({ id: z.number().default(Math.random) }));
  const stored = write({});
  assert.deepEqual(read(stored), read(stored));
});

test("dates come back as dates, and texts as texts", () => {
  const Either = z.union([z.object({ a: z.date(), n: z.int() }), z.object({ a: z.string(), b: z.date() })]);
  const cases: [z.ZodType, unknown][] = [
    [z.date(), new Date(8.64e15)],
    [z.coerce.date(), at],
    [z.record(z.string(), z.array(z.date().min(at).nullable())), { a: [at, null, at] }],
    [
      z.array(Either),
      [
        { a: at.toISOString(), b: at },
        { a: at, n: 1 },
      ],
    ],
  ];
  for (const [schema, value] of cases)
    assert.deepEqual(values(schema).read(values(schema).write(value)), value);
});

const Patient = z.object({ bed: z.int(), note: z.string().optional(), bills: z.array(Cents.readonly()) });
const bills = [
  { cents: 2, paid: true },
  { cents: 1, paid: false },
];
const stored = { bed: 1, allergies: ["penicillin"], bills };

test("unknown fields travel with the objects that were read", () => {
  const { read, write } = values(Patient);
  const row = read({ ...stored, note: "x" });
  delete row.note;
  row.bills.reverse();
  assert.deepEqual(write(row), { ...stored, bills: bills.toReversed() });
  assert.deepEqual(write({ ...read(stored), bed: 2 }), { ...stored, bed: 2 });
  assert.deepEqual(values(Patient).write(read(stored)), stored);
  assert.deepEqual(write({ bed: 2, bills: [] }), { bed: 2, bills: [] });
  keepUnknownInClones();
  assert.deepEqual(write(structuredClone(read(stored))), stored);
  const sorted = values(z.array(Cents).transform((all) => all.toSorted((a, b) => a.cents - b.cents)));
  assert.deepEqual(sorted.write(sorted.read(bills)), bills.toReversed());
});

test("unknown fields pass a migration, and reach no client", () => {
  const [row, known] = [values(Patient).read(stored), { bed: 1, bills: [{ cents: 2 }, { cents: 1 }] }];
  const Later = Patient.extend({ allergies: z.array(z.string()).default([]) });
  for (const schema of [undefined, Later]) assert.deepEqual(values(schema, "migration").write(row), stored);
  assert.equal(writeValue(row), JSON.stringify(known));
  assert.deepEqual(values(Patient, "stream").write(row), known);
});

test("a merge keeps the unknown fields of both objects", () => {
  const { read, write } = values(Cents);
  assert.deepEqual(write({ ...read({ cents: 1, a: 1 }), ...read({ cents: 2, b: 2 }) }), {
    cents: 2,
    a: 1,
    b: 2,
  });
});

test("an item does not get the unknown fields of one that the schema has removed", () => {
  const cases: [z.ZodType, unknown, unknown][] = [
    [z.coerce.date(), "2020-01-01", at.toISOString()],
    [z.coerce.number(), "1", 2],
    [z.string().nullable(), "deleted", null],
  ];
  for (const [a, removed, kept] of cases) {
    const { read, write } = values(z.array(z.object({ a })).transform((all) => all.slice(-1)));
    const items = [removed, kept].map((a, more) => ({ a, more }));
    assert.deepEqual(write(read(items)), items.slice(1));
  }
});

test("a schema that changes its input beside a date changes it once", () => {
  const toCents = (row: { cents: number }) => Object.assign(row, { cents: 100 * row.cents });
  const { read } = values(z.preprocess(toCents, Cents.extend({ at: z.date() })));
  assert.deepEqual(read({ cents: 49, at }), { cents: 4900, at });
});

test("a former name in one object stays in another", (t) => {
  t.mock.method(console, "warn", () => undefined);
  const Renamed = z.preprocess((row: { old?: number }) => (row.old ? { cents: row.old } : row), Cents);
  const { read, write } = values(z.object({ bill: Renamed }));
  const row = read({ old: 7, bill: { old: 1 } });
  row.bill.cents = 2;
  assert.deepEqual(write(row), { old: 7, bill: { cents: 2 } });
});

test("a field that the schema renames does not undo a write", (t) => {
  t.mock.method(console, "warn", () => undefined);
  const Either = z.object({ old: z.int(), bed: z.int() }).partial();
  const { read, write } = values(Either.transform(({ old, bed }) => ({ bed: old ?? bed })));
  assert.deepEqual(write({ ...read({ old: 1, more: 1 }), bed: 2 }), { bed: 2, more: 1 });
});
