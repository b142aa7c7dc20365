// The caller of the conformance kit: ../../conformance/README.md.

import { createInterface } from "node:readline";

import { CallError, Client, Refusal } from "smrcloud/client";

const clients: Record<string, Client> = {};

for await (const line of createInterface({ input: process.stdin })) {
  const [url = "", deadlineMs, size, form, token] = line.split(" ");
  const [client, value, options] = [
    token ? new Client(url, { token }) : (clients[url] ??= new Client(url)),
    "x".repeat(Number(size)),
    { deadlineMs: Number(deadlineMs), ...(form === "keyed" && { idempotencyKey: "own" }) },
  ];
  try {
    if (form === "typed") console.log(await client.command("put", { value }, options));
    else console.log((await client.call(["put", value], options)).text);
  } catch (error) {
    if (error instanceof Refusal) console.log(`refused: ${error.message}`);
    else if (!(error instanceof CallError)) throw error;
    else console.log(error.mayHaveRun && error.code !== "fault" ? "unknown" : error.code);
  }
}
