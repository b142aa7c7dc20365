// The follower of the conformance kit: ../../conformance/README.md.

import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";

import { Client, type Gap, SetAside, StreamError, type StreamEvent } from "smrcloud/client";

import { writeValue } from "#internal/json.js";

const verdicts = new EventEmitter();
let stop = new AbortController();

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, ...words] = line.split(" ");
  if (verb === "subscribe") void report(subscribe(words));
  else if (verb === "consume") void report(consume(words));
  else if (verb === "stop") stop.abort();
  else verdicts.emit("verdict", verb, words.join(" "));
}

async function subscribe([url = "", deadlineMs, from = "-", count, token]: string[]): Promise<void> {
  const options = { deadlineMs: Number(deadlineMs), ...(from !== "-" && { from }) };
  let left = Number(count);
  for await (const event of await new Client(url, { token }).subscribe("events", options)) {
    show(event);
    if (--left === 0) break;
  }
}

function consume([url = "", attempts]: string[]): Promise<void> {
  stop = new AbortController();
  const limit = attempts === "0" ? {} : { attempts: Number(attempts) };
  return new Client(url).consume("events", "mail", handle, {
    ...limit,
    signal: stop.signal,
    onError: String,
  });
}

async function handle(event: StreamEvent): Promise<void> {
  show(event);
  const [verdict, reason] = (await once(verdicts, "verdict")) as string[];
  if (verdict === "fail") throw new Error("on purpose");
  if (verdict === "aside") throw new SetAside(reason);
}

function show({ number, cursor, key, time, gap, value }: StreamEvent | Gap): void {
  console.log(`${number} ${cursor} ${key} ${time} ${gap ? "gap" : writeValue(value)}`);
}

async function report(work: Promise<void>): Promise<void> {
  try {
    await work;
    console.log("end");
  } catch (error) {
    if (!(error instanceof StreamError)) throw error;
    console.log(`failed ${error.code}`);
  }
}
