// The application of the conformance kit: ../../conformance/README.md.

import { setTimeout } from "node:timers/promises";

import { Application, type Context, type Entry, ExactNumber, OutOfRange, Refusal } from "smrcloud";

import { atomicApp } from "./atomic-stub.js";
import { sequenceApp } from "./sequence-stub.js";

const NONE = "(none)";
const text = (bytes: Uint8Array) => Buffer.from(bytes).toString();
const optionalNumber = (word: string | undefined) => (word === undefined ? undefined : Number(word));

// A memory makes an application not atomic by itself.
const app = new Application("stub", process.argv[2] === "memory" ? {} : { atomic: false });
if (process.argv[2] === "memory") {
  declareMemory();
} else if (process.argv[2] === "numbers") {
  declareNumbers();
} else {
  declareItems();
  declareOtherContainers();
  declareStateless();
}
await (await chosen(process.argv.slice(2))).run();

/** Only the variants with schemas load Zod. */
async function chosen([variant, ...further]: string[]): Promise<Application> {
  if (variant === "typed") return (await import("./typed-stub.js")).typedApp;
  if (variant === "releases") return (await import("./releases-stub.js")).version(further.at(-1) ?? "1");
  if (variant === "indexes") return (await import("./indexes-stub.js")).indexesApp;
  if (variant === "users") return (await import("./users-stub.js")).usersApp;
  if (variant === "sequence") return sequenceApp;
  return variant === "atomic" ? atomicApp : app;
}

function declareItems(): void {
  const items = app.bytesTable("items");
  const others = app.bytesTable("others");

  app.command("get KEY", { readsOnly: true }, async (ctx, key) => (await items.get(ctx, key)) ?? NONE);
  app.command("put KEY VALUE", (ctx, key, value) => items.put(ctx, key, Buffer.from(value)));
  app.command("delete KEY", { freesSpace: true }, (ctx, key) => items.delete(ctx, key));
  app.command("fill KEY BYTES", (ctx, key, bytes) => items.put(ctx, key, Buffer.alloc(Number(bytes), "x")));
  app.command("size KEY", async (ctx, key) => String((await items.get(ctx, key))?.length ?? NONE));
  app.command("cheat KEY", { readsOnly: true }, (ctx, key) => items.put(ctx, key, Buffer.from("x")));

  async function append(ctx: Context, key: string, more: string): Promise<Uint8Array | undefined> {
    using entry = await items.lock(ctx, key);
    entry.set(Buffer.concat([entry.get() ?? new Uint8Array(), Buffer.from(more)]));
    return entry.get();
  }

  app.command("append KEY TEXT", append);

  app.command("pause KEY MS", async (ctx, key, ms) => {
    await append(ctx, key, "<");
    await setTimeout(Number(ms));
    await append(ctx, key, ">");
  });

  app.command("swap KEY OTHER", async (ctx, key, other) => {
    using entries = await items.lockEach(ctx, [key, other]);
    const [first, second] = entries;
    const earlier = first.get();
    replace(first, second.get());
    replace(second, earlier);
  });

  app.command("through [KEY...]", async (ctx, keys) => {
    using entries = await items.lockEach(ctx, keys);
    const seen = keys.flatMap((key, index) => {
      items.put(ctx, key, Buffer.from(key));
      const written = entries[index]?.get();
      items.delete(ctx, key);
      return [written, entries[index]?.get()];
    });
    return seen.map((value) => (value ? text(value) : NONE)).join(",");
  });

  app.command("many LOCK [KEY...]", async (ctx, kind, keys) => {
    const lock =
      kind === "none"
        ? undefined
        : await (kind === "all" ? items.lockAll(ctx) : items.lock(ctx, keys[0] ?? ""));
    const values = await items.getMany(ctx, keys);
    (lock ?? (await items.lockAll(ctx))).unlock();
    return values.map((value) => (value ? text(value) : NONE)).join(",");
  });

  app.command("copy KEY", async (ctx, key) => {
    using source = await items.lock(ctx, key);
    using target = await others.lock(ctx, key);
    const [value, earlier] = [source.get(), target.get()];
    if (value) target.set(value);
    return earlier ?? NONE;
  });

  app.command("relock KEY", async (ctx, key) => {
    using _first = await items.lock(ctx, key);
    using _second = await items.lock(ctx, key);
  });

  app.command("spinlock KEY TIMES", async (ctx, key, times) => {
    for (let left = Number(times); left > 0; left--) (await items.lock(ctx, key)).unlock();
  });

  app.command("scan START [END] [LIMIT]", async (ctx, start, end, limit) => {
    const found = await items.scan(ctx, { start, end, limit: optionalNumber(limit) });
    return found.map(([key, value]) => `${key}=${text(value)}`).join(",");
  });

  app.command("clear", async (ctx) => {
    using _all = await items.lockAll(ctx);
    const found = await items.scan(ctx);
    for (const [key] of found) items.delete(ctx, key);
    return String(found.length);
  });

  app.command("give KEY VALUE", async (ctx, key, value) => {
    using entry = await items.lock(ctx, key);
    entry.set(Buffer.from(value));
    entry.notifyAll();
  });

  app.command("take KEY [MS]", async (ctx, key, ms) => {
    using entry = await items.lock(ctx, key);
    if (!(await entry.waitWhile((value) => !value, optionalNumber(ms)))) return "late";
    const value = entry.get();
    entry.delete();
    return value;
  });

  app.command("fail KEY", async (ctx, key) => {
    using entry = await items.lock(ctx, key);
    entry.set(Buffer.from("before"));
    throw new Error("the command asked for a failure");
  });
}

function declareOtherContainers(): void {
  const documents = app.table<unknown>("documents");
  const note = app.cell<string | null>("note", "empty");
  const visits = app.counter("visits");

  app.command("store KEY JSON", (ctx, key, json) => documents.put(ctx, key, JSON.parse(json)));

  app.command("count NUMBER", async (ctx, amount) => {
    try {
      return String(await visits.add(ctx, Number(amount)));
    } catch (error) {
      if (error instanceof OutOfRange) return "out of range";
      throw error;
    }
  });

  app.command("field KEY NAME", async (ctx, key, name) => {
    const document = (await documents.get(ctx, key)) as Record<string, string> | undefined;
    return document?.[name] ?? NONE;
  });

  app.command("reset", async (ctx) => {
    using entry = await note.lock(ctx);
    note.set(ctx, null);
    const seen = [entry.get(), await note.get(ctx)];
    entry.delete();
    return JSON.stringify([...seen, entry.get(), await note.get(ctx)]);
  });

  app.command("note TEXT", async (ctx, next) => {
    using entry = await note.lock(ctx);
    const earlier = entry.get();
    entry.set(next);
    return String(earlier);
  });
}

function declareStateless(): void {
  app.command("echo [WORD...]", { readsOnly: true }, (_, words) => words.join(","));
  app.command("after MS WORD...", (ctx, ms, words) => ctx.after(Number(ms), words));
  app.command("spawn WORD...", (ctx, words) => ctx.spawn(words));
  app.command("context", (ctx) => `${ctx.now} ${ctx.decided} ${ctx.caller.toHex()}`);
  app.command("pid", () => String(process.pid));
  app.command("exit", () => process.exit(3));
  app.fallback((_, command) => command.toReversed());

  app.command("random", (ctx) => {
    const { random } = ctx;
    return [
      random.bytes(5).toHex(),
      random.below(1000),
      Math.floor(random.fraction() * 1e6),
      ctx.newId(),
    ].join(" ");
  });

  app.command("below BOUND TIMES", (ctx, bound, times) => {
    const drawn = Array.from({ length: Number(times) }, () => ctx.random.below(Number(bound)));
    return String(drawn.at(-1));
  });

  app.command("refuse TEXT [CODE]", (_, reason, code) => {
    throw new Refusal(reason, { code });
  });

  app.command("spin", () => {
    for (;;);
  });
}

function declareMemory(): void {
  const mutex = app.mutex("total");
  let total = 0n;

  app.memory({
    snapshot: () => Buffer.from(String(total)),
    restore(snapshot) {
      total = BigInt(text(snapshot));
    },
  });

  app.command("add NUMBER", async (ctx, amount) => {
    using lock = await mutex.lock(ctx);
    total += BigInt(amount);
    lock.notifyAll();
    return String(total);
  });

  app.command("reach NUMBER", async (ctx, goal) => {
    using lock = await mutex.lock(ctx);
    await lock.waitWhile(() => total < BigInt(goal));
    return String(total);
  });
}

function declareNumbers(): void {
  const floats = app.table<unknown>("floats");
  const amounts = app.table<{ amount: [ExactNumber] }>("amounts", { exactNumbers: true });

  app.command("store KEY JSON", (ctx, key, json) => floats.put(ctx, key, JSON.parse(json)));
  app.command("rewrite KEY", async (ctx, key) => floats.put(ctx, key, await floats.get(ctx, key)));
  app.command("keep KEY NUMBER", (ctx, key, number) =>
    amounts.put(ctx, key, { amount: [new ExactNumber(number)] }),
  );
  app.command("amount KEY", async (ctx, key) => (await amounts.get(ctx, key))?.amount[0].text ?? NONE);
}

function replace(entry: Entry<Uint8Array>, value: Uint8Array | undefined): void {
  if (value) entry.set(value);
  else entry.delete();
}
