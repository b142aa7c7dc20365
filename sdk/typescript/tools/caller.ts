// The caller of the conformance kit: ../../conformance/README.md.

import { createInterface } from "node:readline";

import { CallError, Client, Refusal, type Reply } from "smrcloud/client";

const clients: Record<string, Client> = {};

const showRefusal = (reason: string, code?: string) => `refused: ${reason}${code ? ` (${code})` : ""}`;
const show = ({ text = "", refused, refusalCode }: Reply) =>
  refused ? showRefusal(text.slice("error: ".length), refusalCode) : text;

for await (const line of createInterface({ input: process.stdin })) {
  const [url = "", deadlineMs, size, form, token] = line.split(" ");
  const [client, value, options] = [
    token ? new Client(url, { token }) : (clients[url] ??= new Client(url)),
    "x".repeat(Number(size)),
    { deadlineMs: Number(deadlineMs), ...(form === "keyed" && { idempotencyKey: "own" }) },
  ];
  try {
    if (form === "typed") console.log(await client.command("put", { value }, options));
    else console.log(show(await client.call(["put", value], options)));
  } catch (error) {
    if (error instanceof Refusal) console.log(showRefusal(error.message, error.code));
    else if (!(error instanceof CallError)) throw error;
    else console.log(error.mayHaveRun && error.code !== "fault" ? "unknown" : error.code);
  }
}
