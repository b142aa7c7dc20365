// The caller of the conformance kit: ../../conformance/README.md.

import { createInterface } from "node:readline";

import { CallError, Client } from "smrcloud/client";

for await (const line of createInterface({ input: process.stdin })) {
  const [url = "", deadlineMs, size] = line.split(" ");
  try {
    const words = ["put", "x".repeat(Number(size))];
    console.log((await new Client(url).call(words, { deadlineMs: Number(deadlineMs) })).text);
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    console.log(error.mayHaveRun && error.code !== "fault" ? "unknown" : error.code);
  }
}
