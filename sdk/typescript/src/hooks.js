// Routes the clock and the random numbers of JavaScript to the current run, under the rule `deterministic`.
//
// The launcher preloads this text as a data URL, before a library can capture the originals. So it is plain
// JavaScript, and imports only from Node. Launcher and SDK may be of different releases: `Hooks` must not change,
// and `Sources` may only gain optional members. A release with an older SDK may run on Node 20.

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
 * @property {() => string} [uuidV7] An older SDK lacks it.
 * @property {(ms: unknown) => () => void} sleep Begins a sleep. The result is called whenever `ms` have passed.
 *
 * @typedef {object} Hooks The SDK replaces both functions.
 * @property {() => Sources | undefined} sources Undefined where the real ones apply.
 * @property {<Value>(work: () => Value) => Value} local
 */

const KEY = Symbol.for("smrcloud.hooks");

/** @type {Hooks} */
export const hooks = Reflect.get(globalThis, KEY) ?? { sources: () => undefined, local: (work) => work() };

install(KEY, () => {
  hookClock();
  hookSleeps();
  hook(Math, "random", (sources) => sources.random());
  hook(crypto, "randomUUID", (sources) => sources.uuid());
  hook(Object.getPrototypeOf(crypto.webcrypto), "randomUUID", (sources) => sources.uuid());
  // A module is loaded once in a process, so not by the same command on each replica.
  hook(Module.prototype, "load", (_, real, args) => hooks.local(() => real(...args)));
});

// An older launcher preloads only the hooks above. The copy of this file in the SDK then adds these.
install(Symbol.for("smrcloud.hooks.node26"), () => {
  if ("Temporal" in globalThis) hookTemporal();
  // Values from `uuid` would shift the ids that `randomUUID` gives in the replay of a log.
  if ("randomUUIDv7" in crypto)
    hook(crypto, "randomUUIDv7", (sources, real, args) => sources.uuidV7?.() ?? real(...args));
});

/**
 * Calls `addHooks` once in a process, which may load several copies of this file.
 * @param {symbol} key
 * @param {() => void} addHooks
 */
function install(key, addHooks) {
  if (key in globalThis || !process.env.SMRCLOUD_RULES?.split(",").includes("deterministic")) return;
  Object.defineProperty(globalThis, key, { value: hooks });
  addHooks();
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

/** `timeZoneId` needs no hook, since the launcher sets `TZ`. */
function hookTemporal() {
  const { Now, Instant } = Temporal;
  /** @param {Sources} sources */
  const instant = (sources) => Instant.fromEpochMilliseconds(sources.now());
  /** @type {(sources: Sources, args: unknown[]) => Temporal.ZonedDateTime} */
  const zoned = (sources, [zone = Now.timeZoneId()]) =>
    instant(sources).toZonedDateTimeISO(/** @type {Temporal.TimeZoneLike} */ (zone));

  hook(Now, "instant", instant);
  hook(Now, "zonedDateTimeISO", (sources, _, args) => zoned(sources, args));
  hook(Now, "plainDateTimeISO", (sources, _, args) => zoned(sources, args).toPlainDateTime());
  hook(Now, "plainDateISO", (sources, _, args) => zoned(sources, args).toPlainDate());
  hook(Now, "plainTimeISO", (sources, _, args) => zoned(sources, args).toPlainTime());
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
