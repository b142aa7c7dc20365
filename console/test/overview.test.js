import assert from "node:assert/strict";
import { test } from "node:test";

import { scaleTop } from "../src/chart";
import { Tolerance } from "../src/pages/overview";

/** The text of elements whose components have no state. */
function textOf(node) {
  if (Array.isArray(node)) return node.map(textOf).join("");
  if (!node?.props) return node || "";
  return textOf(typeof node.type === "function" ? node.type(node.props) : node.props.children);
}

test("each risk shows its cause and cure, although the service tolerates a failure", () => {
  const risks = [
    { kind: "stream_full", cause: "The stream `mails` is full.", cure: "Start its worker." },
    { kind: "of_a_later_release", cause: "A cause.", cure: "A cure." },
  ];
  const replicas = [{ id: 2, state: "disk stalled" }];
  const status = {
    verdict: "degraded",
    tolerates: 1,
    summary: "",
    survives: [],
    broken_links: [],
    replicas,
    risks,
  };
  assert.match(
    textOf(Tolerance({ state: "running", status })),
    /needs attention.*stream mails is full.Start its worker.A cause.A cure.*Replica 2 has a stalled disk/,
  );
});

test("the scale of a chart ends at a round value", () => {
  assert.deepEqual([0, 0.3, 1, 17, 801].map(scaleTop), [1, 0.4, 1, 20, 1000]);
});
