import assert from "node:assert/strict";
import { test } from "node:test";

import { Shape, wordsOf } from "../src/arguments";
import { parse, stringify } from "../src/json";

const [integer, string] = [{ type: "integer" }, { type: "string" }];
const object = (properties, ...required) => ({ type: "object", properties, required });
const ref = (name) => ({ $ref: `#/components/schemas/${name}` });
const nullable = (schema) => ({ anyOf: [schema, { type: "null" }] });
const SCHEMAS = {
  Node: object({ id: integer, next: nullable(ref("Node")) }, "id", "next"),
  Loop: object({ loop: ref("Loop") }, "loop"),
};

/** A text stands for a typed one, and an array for parts. */
const draft = (it) =>
  Array.isArray(it) ? { isGiven: true, parts: it.map(draft) } : typeof it === "string" ? { text: it } : it;
const read = (schema, input) => stringify(new Shape(schema, SCHEMAS).read(draft(input), "it"));

test("numbers keep their digits, and texts that look like numbers stay texts", () => {
  const text = '{"n1": [18446744073709551615, -0.10e+400, "n1", "a\\": 2"], "b": {}}';
  assert.equal(stringify(parse(text)), text);
  assert.throws(() => parse("[01]"));
  assert.equal(read(integer, " 009007199254740993"), "9007199254740993");
  assert.equal(read(parse('{"enum": [1, 9007199254740993]}'), "1"), "9007199254740993");
});

test("an empty input is left out, null or an empty text, as its schema allows", () => {
  const schema = object({ a: string, b: { type: ["integer", "null"] }, c: string, d: ref("Node") }, "a", "b");
  assert.equal(read(schema, []), '{"a": "", "b": null}');
  assert.equal(read(object({ a: { ...nullable(string), default: "x" } }), ["1"]), '{"a": null}');
});

test("lists, tuples, maps, variants and recursive types are read", () => {
  assert.equal(
    read({ type: "array", items: ref("Node") }, [["1", ["2"]]]),
    '[{"id": 1, "next": {"id": 2, "next": null}}]',
  );
  assert.equal(
    read({ type: "array", prefixItems: [{ const: "a" }, { type: "boolean" }] }, ["", "1"]),
    '["a", false]',
  );
  assert.equal(read({ type: "object" }, [{ key: "__proto__", text: "[1]" }]), '{"__proto__": [1]}');
  assert.equal(read({ oneOf: [integer, string] }, { ...draft(["4", "5"]), text: "1" }), '"5"');
});

test("a refusal names its input", () => {
  assert.throws(() => read({ type: "array", items: ref("Node") }, [["1"], ["1,5"]]), /“it 2 id” is a whole/);
  assert.throws(() => read({ enum: ["a", "b"] }, ""), /needs a choice/);
  assert.throws(() => read({ type: "object" }, ["1", "2"]), /a key twice/);
  assert.throws(() => read(ref("Loop"), []), /loop” is JSON/);
});

test("a call has words only if no argument would take the place of another", () => {
  const shape = new Shape(object({ b: string, c: string, z: string }, "z"), {});
  assert.deepEqual(wordsOf("add Z [B] [C]", shape, { z: "1", b: "2" }), ["add", "1", "2"]);
  assert.equal(wordsOf("add Z [B] [C]", shape, { z: "1", c: "2" }), undefined);
  assert.equal(wordsOf("add Z [C] [B]", shape, { z: "1", b: "2" }), undefined);
});
