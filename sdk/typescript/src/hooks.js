// Routes the clock and the random numbers of JavaScript to the current run, under the rule `deterministic`.
//
// The launcher preloads this text as a data URL, before a library can capture the originals. So it is plain
// JavaScript, and imports only from Node. Launcher and SDK may be of different releases: `Hooks` must not change.

import crypto from "node:crypto";
import Module from "node:module";
import process from "node:process";
import timers from "node:timers";
import promises from "node:timers/promises";

/**
 * @typedef {object} Sources
 * @property {() => number} now
 * @property {() => number} random
 * @property {() => string} uuid
 * @property {(ms: unknown) => () => void} sleep Begins a sleep. The result is called whenever `ms` have passed.
 *
 * @typedef {object} Hooks The SDK replaces both functions.
 * @property {() => Sources | undefined} sources Undefined where the real ones apply.
 * @property {<Value>(work: () => Value) => Value} local
 */

const KEY = Symbol.for("smrcloud.hooks");

/** @type {Hooks} */
export const hooks = Reflect.get(globalThis, KEY) ?? { sources: () => undefined, local: (work) => work() };

if (!(KEY in globalThis) && process.env.SMRCLOUD_RULES?.split(",").includes("deterministic")) {
  Object.defineProperty(globalThis, KEY, { value: hooks });
  hookClock();
  hookSleeps();
  hook(Math, "random", (sources) => sources.random());
  hook(crypto, "randomUUID", (sources) => sources.uuid());
  hook(Object.getPrototypeOf(crypto.webcrypto), "randomUUID", (sources) => sources.uuid());
  // A module is loaded once in a process, so not by the same command on each replica.
  hook(Module.prototype, "load", (_, real, args) => hooks.local(() => real(...args)));
  Module.syncBuiltinESMExports();
}

function hookClock() {
  hook(Date, "now", (sources) => sources.now());
  globalThis.Date = Date.prototype.constructor = new Proxy(Date, {
    apply: (real) => new real(real.now()).toString(),
    construct: (real, args, target) => Reflect.construct(real, args.length > 0 ? args : [real.now()], target),
  });

  const { prototype } = Intl.DateTimeFormat;
  hook(prototype, "formatToParts", (sources, real, [date = sources.now()]) => real(date));
  const format = Object.getOwnPropertyDescriptor(prototype, "format");
  Object.defineProperty(prototype, "format", {
    get() {
      const real = format?.get?.call(this);
      return (date = Date.now()) => real(date);
    },
  });
}

function hookSleeps() {
  for (const name of /** @type {const} */ (["setTimeout", "setInterval"])) {
    hook(timers, name, (sources, real, [callback, ms, ...rest]) => {
      if (typeof callback !== "function") return real(callback);
      const wake = sources.sleep(ms);
      return real(new Proxy(callback, { apply: (...call) => (wake(), Reflect.apply(...call)) }), ms, ...rest);
    });
    Reflect.set(globalThis, name, timers[name]);
  }

  /** @type {(...call: Parameters<Agreed>) => Promise<unknown>} */
  const sleep = async (sources, real, args) => {
    const wake = sources.sleep(args[0]);
    const value = await real(...args);
    wake();
    return value;
  };
  hook(promises, "setTimeout", sleep);
  hook(promises.scheduler, "wait", sleep);
  hook(promises, "setInterval", async function* (sources, real, args) {
    for await (const value of real(...args)) {
      sources.sleep(args[0])();
      yield value;
    }
  });
  hook(Atomics, "wait", (sources, real, args) => {
    const outcome = real(...args);
    if (outcome === "timed-out") sources.sleep(args[3])();
    return outcome;
  });
}

/** @typedef {(sources: Sources, real: Function, args: unknown[]) => unknown} Agreed */

/**
 * A proxy keeps the properties of the function, such as the one for `util.promisify`.
 * @param {object} owner
 * @param {string} name
 * @param {Agreed} agreed
 */
function hook(owner, name, agreed) {
  const hooked = new Proxy(Reflect.get(owner, name), {
    apply(real, self, args) {
      const sources = hooks.sources();
      return sources ? agreed(sources, real.bind(self), args) : Reflect.apply(real, self, args);
    },
  });
  Reflect.set(owner, name, hooked);
}
