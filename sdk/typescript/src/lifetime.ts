// Ties the life of the process to that of its stream. The host kills a process whose handler never yields.

import { setImmediate } from "node:timers/promises";

import { currentRun } from "./agreed.js";
import { Aborted, MisuseError } from "./errors.js";

/** The time for the application's clean-up. After it, open timers and sockets no longer keep the process. */
const CLEAN_UP_MS = 2000;

const onHandled = new WeakMap<Promise<unknown>, () => void>();

/** Runs `serve`, which is asked to stop on SIGTERM, and makes sure that the process ends afterwards. */
export async function liveFor(serve: (stop: AbortSignal) => Promise<void>): Promise<void> {
  const stop = new AbortController();
  process.once("SIGTERM", () => stop.abort());
  process.on("unhandledRejection", onUnhandledRejection);
  process.on("rejectionHandled", (promise) => onHandled.get(promise)?.());

  await serve(stop.signal);
  // Aborted handlers unwind before the application's clean-up begins.
  await setImmediate();
  setTimeout(() => process.exit(), CLEAN_UP_MS).unref();
}

/** A request or branch that is not awaited costs its command. Other rejections end the process, as usual. */
function onUnhandledRejection(reason: unknown, promise: Promise<unknown>): void {
  if (reason instanceof Aborted) return;
  const withdraw = currentRun()?.adopt(reason);
  if (reason instanceof MisuseError) console.error(reason);
  else if (withdraw) onHandled.set(promise, withdraw);
  else if (process.listenerCount("unhandledRejection") === 1) throw reason;
}
