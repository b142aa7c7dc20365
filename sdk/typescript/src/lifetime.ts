// Ties the life of the process to that of its stream.

import { setImmediate } from "node:timers/promises";
import { Worker } from "node:worker_threads";

import { Aborted, MisuseError } from "./errors.js";

/** The time for the application's clean-up. After it, open timers and sockets no longer keep the process. */
const CLEAN_UP_MS = 2000;
const PARENT_POLL_MS = 500;

// A handler that computes for ever keeps the main thread from seeing that the host has died. Another thread
// can end the process only by a signal. This is text, not a file, so that it survives bundlers.
const WATCHDOG = `
  const poll = setInterval(() => {
    if (process.ppid === ${process.ppid}) return;
    clearInterval(poll);
    setTimeout(() => process.kill(process.pid, "SIGKILL"), ${CLEAN_UP_MS + PARENT_POLL_MS});
  }, ${PARENT_POLL_MS});
`;

/** Runs `serve`, which is told to stop on SIGTERM, and makes sure that the process ends afterwards. */
export async function liveFor(serve: (stop: AbortSignal) => Promise<void>): Promise<void> {
  const stop = new AbortController();
  process.once("SIGTERM", () => stop.abort());
  process.on("unhandledRejection", onUnhandledRejection);
  new Worker(WATCHDOG, { eval: true, execArgv: [], env: {} }).unref();

  await serve(stop.signal);
  // Aborted handlers unwind before the application's clean-up begins.
  await setImmediate();
  setTimeout(() => process.exit(), CLEAN_UP_MS).unref();
}

/** A request that was not awaited costs its command. Other rejections end the process, as usual in Node. */
function onUnhandledRejection(reason: unknown): void {
  if (reason instanceof Aborted) return;
  if (reason instanceof MisuseError) console.error(reason);
  else if (process.listenerCount("unhandledRejection") === 1) throw reason;
}
