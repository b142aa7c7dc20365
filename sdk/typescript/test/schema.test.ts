// Schemas between a handler and the protocol. The conformance kit has the host's part.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Application, type Context, ExactNumber, MisuseError } from "smrcloud";
import { z } from "zod";

import { commandJob, declareCommand, type TypedOptions } from "#internal/command.js";
import { Components } from "#internal/components.js";
import { Start } from "#internal/generated/smrcloud/v1/application.js";
import { jsonCodec, writeValue } from "#internal/json.js";
import { conversionJob } from "#internal/migration.js";
import { Values } from "#internal/values.js";

type Options = TypedOptions<unknown, unknown>;

const Seat = z.object({ row: z.number().multipleOf(2) }).meta({ id: "Seat" });
const NO_CONTEXT = { run: undefined } as unknown as Context;
const startWith = (fields: Partial<Start>) => ({ ...Start.decode(new Uint8Array()), ...fields });

/** The end of a command that returns its input. */
function echo(options: Options, typedArguments: string) {
  const job = commandJob(
    { usage: "echo", resultSchema: options.output ? "{}" : "" },
    options,
    (_, input) => input,
  );
  return job.end(job.perform(NO_CONTEXT, startWith({ typedArguments })));
}

test("the fields of the input give the usage, or are found by its words", () => {
  const input = z.object({ note: z.string().optional(), showId: z.string(), seats: z.array(Seat) });
  const derived = declareCommand("book", { input }, new Components());
  assert.equal(derived.usage, "book SHOW_ID SEATS [NOTE]");
  const { parameters } = declareCommand("book SHOW-ID NOTE SEATS...", { input }, new Components());
  assert.deepEqual(
    parameters.map(({ name }) => name),
    ["showId", "note", "seats"],
  );
  assert.equal(parameters[2]?.schema, '{"$ref":"#/components/schemas/Seat"}');
});

test("a command whose schemas cannot be served is refused", () => {
  const input = z.object({ count: z.int() });
  const cases: [string, Options, RegExp][] = [
    ["a OTHER", { input }, /"a OTHER": input has no field for OTHER/],
    ["a [COUNT]", { input }, /field count is required/],
    ["a COUNT...", { input }, /must be an array/],
    ["a COUNT", { input: input.extend({ more: z.int() }) }, /no word for field more/],
    ["a", { input: z.string() }, /must be an object/],
    ["a", { output: z.set(z.date()) }, /Set cannot be represented/],
    ["a", { output: {} as typeof input }, /must implement Standard JSON Schema/],
  ];
  for (const [usage, options, reason] of cases) {
    assert.throws(() => declareCommand(usage, options, new Components()), reason);
  }
});

test("each reference names a schema, also if it is recursive or its name has two meanings", () => {
  const Tree = z.object({
    seat: Seat,
    get children() {
      return z.array(Tree);
    },
  });
  const components = new Components();
  const commands = [
    declareCommand("plant", { input: Tree, output: Tree }, components),
    declareCommand("wrap", { input: z.object({ tree: Tree }), output: Seat }, components),
  ];
  const texts = [
    ...components.schemas.values(),
    ...commands.flatMap(({ parameters, resultSchema }) => [
      resultSchema,
      ...parameters.map((each) => each.schema),
    ]),
  ];
  const references = [...texts.join().matchAll(/"\$ref":"(?:#\/components\/schemas\/)?(.*?)"/g)];
  assert.deepEqual(new Set(references.map(([, name]) => name)), new Set(components.schemas.keys()));
  assert.notEqual(components.schemas.get("Seat"), components.schemas.get("SeatOutput"));
});

test("a constraint that the host does not check names its field", () => {
  const input = z.object({ seats: z.array(Seat) });
  const refusal = { name: "Refusal", message: /^argument `seats\[1\]\.row`: .*multiple of 2/ };
  assert.throws(() => echo({ input }, '{"seats":[{"row":2},{"row":3}]}'), refusal);
});

test("a number is never rounded on its way to a handler", () => {
  const long = '{"amount":98765432109876.54}';
  assert.throws(() => echo({ input: z.object({ amount: z.number() }) }, long), /argument `amount`/);
  const exact = z.object({ amount: z.instanceof(ExactNumber), count: z.coerce.number().default(0) });
  assert.deepEqual(echo({ input: exact, output: exact, exactNumbers: true }, long), {
    result: '{"amount":98765432109876.54,"count":0}',
  });
});

test("a result has only the fields of its schema, and fails if it does not fit", () => {
  const input = z.looseObject({});
  assert.deepEqual(echo({ input, output: Seat }, '{"row":2,"secret":1}'), { result: '{"row":2}' });
  assert.throws(
    () => echo({ input, output: Seat }, '{"row":1}'),
    /the result does not fit its schema at row/,
  );
});

test("a date is described as text, and reaches the handler as a date", () => {
  const input = z.object({ at: z.date().optional() });
  const { parameters } = declareCommand("a", { input }, new Components());
  assert.equal(parameters[0]?.schema, '{"type":"string","format":"date-time"}');
  assert.deepEqual(echo({ input, output: input }, '{"at":"2027-02-03T10:30:00+01:00"}'), {
    result: '{"at":"2027-02-03T09:30:00.000Z"}',
  });
  for (const at of ["20270203", "2027-02-30T00:00:00Z", "2027-02-03T09:30:00", "2027-02-03T25:00:00Z", 5]) {
    assert.throws(() => echo({ input }, JSON.stringify({ at })), /argument `at`.*write a time as/);
  }
});

test("a container stores only what its schema reads again", () => {
  const owner = { kind: "table", name: "seats" } as const;
  const codec = new Values(owner, { schema: Seat });
  assert.throws(() => codec.encode({ row: 1 }), /the value does not fit/);
  assert.throws(() => codec.decode(Buffer.from("7")), /a stored value does not fit/);
  for (const refinement of [() => Promise.resolve(true), () => assert.fail("the refinement throws")]) {
    assert.throws(() => new Values(owner, { schema: z.number().refine(refinement) }).encode(1), MisuseError);
  }
});

test("a value among words has sorted keys and exact numbers", () => {
  assert.equal(
    writeValue({ b: [{ d: 2n ** 64n, c: null }], a: 0.5 }),
    '{"a":0.5,"b":[{"c":null,"d":18446744073709551616}]}',
  );
});

test("a migration that forgets its result removes nothing", async () => {
  const codec = jsonCodec<unknown>();
  const batch = {
    migration: 0,
    reverse: false,
    rowSeed: new Uint8Array(),
    entries: [{ key: Buffer.from("a"), value: Buffer.from("1") }],
  };
  const job = conversionJob(() => undefined, { from: codec, to: codec });
  await assert.rejects(
    job.perform(
      { reseed: () => undefined } as unknown as typeof NO_CONTEXT,
      startWith({ batch }),
    ) as Promise<unknown>,
    /must return a value/,
  );
});

test("the compiler infers the types of a handler from its schemas", () => {
  const app = new Application("types");
  const seats = app.table("seats", { schema: Seat });
  const input = z.object({ row: z.int(), label: z.string().default("") });
  app.command("a", { input, output: z.string() }, (_, { row, label }) => label.repeat(row));
  app.command("b KEY", { output: Seat }, async (ctx, key) => (await seats.get(ctx, key)) ?? { row: 0 });
  // @ts-expect-error -- the result is not a seat
  app.command("c", { input, output: Seat }, (_, { label }) => ({ row: label }));
  app.command("d", { input }, (_, { row }) => row);
  // @ts-expect-error -- the value is not a seat
  app.command("e", (ctx) => seats.put(ctx, "a", 7));
});

test("bytes are read from an object or a text, at any depth, and written as an object", () => {
  const Bytes = z.instanceof(Uint8Array);
  const Scan = z.object({ pages: z.array(Bytes.nullable()), cover: z.union([z.int(), Bytes]) });
  const values = new Values({ kind: "table", name: "scans" }, { schema: Scan });
  const stored = '{"pages":[{"base64":"/w=="},{"base64":"YQ=="},null],"cover":{"base64":""}}';
  const scan = values.decode(Buffer.from(stored.replace('{"base64":"YQ=="}', '"a"')));
  assert.deepEqual(scan, { pages: [Buffer.of(255), Buffer.from("a"), null], cover: Buffer.of() });
  assert.equal(values.encode({ ...scan, cover: new Uint8Array() }).toString(), stored);
  assert.throws(() => new Values({ kind: "table", name: "any" }, {}).encode(scan), /z.instanceof/);
});
