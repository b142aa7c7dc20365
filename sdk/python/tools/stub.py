"""The stub of sdk/conformance/README.md."""

import json
import os
import sys
import time
from datetime import timedelta
from decimal import Decimal

import atomic_stub
import releases_stub
import sequence_stub

from smrcloud import Application, Cell, Context, OutOfRange, Refusal

app = Application("stub", atomic=False)
items = app.bytes_table("items")
others = app.bytes_table("others")
documents = app.table("documents")
note: Cell[str | None] = app.cell("note", "empty")
visits = app.counter("visits")

MISSING = "(none)"


def shown(value: bytes | None) -> bytes | str:
    return MISSING if value is None else value


@app.command("echo [WORD...]", reads_only=True)
def echo(ctx: Context, *words: str) -> str:
    return ",".join(words)


@app.command("get KEY", reads_only=True)
def get(ctx: Context, key: str) -> bytes | str:
    return shown(items.get(ctx, key))


@app.command("put KEY VALUE")
def put(ctx: Context, key: str, value: str) -> None:
    items.put(ctx, key, value.encode())


@app.command("delete KEY", frees_space=True)
def delete(ctx: Context, key: str) -> None:
    items.delete(ctx, key)


@app.command("fill KEY BYTES")
def fill(ctx: Context, key: str, count: str) -> None:
    items.put(ctx, key, b"x" * int(count))


@app.command("size KEY")
def size(ctx: Context, key: str) -> str:
    value = items.get(ctx, key)
    return MISSING if value is None else str(len(value))


@app.command("append KEY TEXT")
def append(ctx: Context, key: str, text: str) -> bytes | str:
    with items.lock(ctx, key) as entry:
        entry.set((entry.get() or b"") + text.encode())
        return shown(entry.get())


@app.command("pause KEY MS")
def pause(ctx: Context, key: str, ms: str) -> None:
    append(ctx, key, "<")
    time.sleep(float(ms) / 1000)
    append(ctx, key, ">")


@app.command("swap KEY OTHER")
def swap(ctx: Context, key: str, other: str) -> None:
    with items.lock_each(ctx, [key, other]) as (first, second):
        for entry, value in [(first, second.get()), (second, first.get())]:
            if value is None:
                entry.delete()
            else:
                entry.set(value)


@app.command("through [KEY...]")
def through(ctx: Context, *keys: str) -> str:
    seen = []
    with items.lock_each(ctx, keys) as entries:
        for key, entry in zip(keys, entries, strict=True):
            items.put(ctx, key, key.encode())
            seen.append(entry.get())
            items.delete(ctx, key)
            seen.append(entry.get())
    return ",".join(MISSING if value is None else value.decode() for value in seen)


@app.command("many LOCK [KEY...]")
def many(ctx: Context, lock: str, *keys: str) -> str:
    values = items.get_many(ctx, keys) if lock == "none" else None
    with items.lock(ctx, keys[0]) if lock == "key" else items.lock_all(ctx):
        if values is None:
            values = items.get_many(ctx, keys)
    return ",".join(MISSING if value is None else value.decode() for value in values)


@app.command("copy KEY")
def copy(ctx: Context, key: str) -> bytes | str:
    with items.lock(ctx, key) as source, others.lock(ctx, key) as target:
        earlier = target.get()
        if (value := source.get()) is not None:
            target.set(value)
        return shown(earlier)


@app.command("relock KEY")
def relock(ctx: Context, key: str) -> None:
    with items.lock(ctx, key), items.lock(ctx, key):
        pass


@app.command("spinlock KEY TIMES")
def spinlock(ctx: Context, key: str, times: str) -> None:
    for _ in range(int(times)):
        with items.lock(ctx, key):
            pass


@app.command("scan START [END] [LIMIT]")
def scan(ctx: Context, start: str, end: str | None = None, limit: str | None = None) -> str:
    found = items.scan(ctx, start, end, None if limit is None else int(limit))
    return ",".join(f"{key}={value.decode()}" for key, value in found)


@app.command("clear")
def clear(ctx: Context) -> str:
    with items.lock_all(ctx):
        found = items.scan(ctx)
        for key, _ in found:
            items.delete(ctx, key)
        return str(len(found))


@app.command("give KEY VALUE")
def give(ctx: Context, key: str, value: str) -> None:
    with items.lock(ctx, key) as entry:
        entry.set(value.encode())
        entry.notify_all()


@app.command("take KEY [MS]")
def take(ctx: Context, key: str, ms: str | None = None) -> bytes | str:
    timeout = None if ms is None else timedelta(milliseconds=float(ms))
    with items.lock(ctx, key) as entry:
        if not entry.wait_while(lambda value: value is None, timeout):
            return "late"
        value = entry.get()
        entry.delete()
        return shown(value)


@app.command("store KEY JSON")
def store(ctx: Context, key: str, text: str) -> None:
    documents.put(ctx, key, json.loads(text))


@app.command("field KEY NAME")
def field(ctx: Context, key: str, name: str) -> str:
    return str((documents.get(ctx, key) or {}).get(name, MISSING))


@app.command("note TEXT")
def replace_note(ctx: Context, text: str) -> str:
    with note.lock(ctx) as entry:
        earlier = entry.get()
        entry.set(text)
        return str(earlier)


@app.command("reset")
def reset(ctx: Context) -> str:
    with note.lock(ctx) as entry:
        note.set(ctx, None)
        seen = [entry.get(), note.get(ctx)]
        entry.delete()
        return json.dumps([*seen, entry.get(), note.get(ctx)], separators=(",", ":"))


@app.command("count NUMBER")
def count(ctx: Context, number: str) -> str:
    try:
        return str(visits.add(ctx, int(number)))
    except OutOfRange:
        return "out of range"


@app.command("after MS WORD...")
def after(ctx: Context, ms: str, *words: str) -> None:
    ctx.after(timedelta(milliseconds=float(ms)), *words)


@app.command("spawn WORD...")
def spawn(ctx: Context, *words: str) -> None:
    ctx.spawn(*words)


@app.command("context")
def context(ctx: Context) -> str:
    return f"{ctx.now_ms} {ctx.decided_ms} {ctx.caller.hex()}"


@app.command("random")
def random(ctx: Context) -> str:
    drawn, number, fraction = ctx.random_bytes(5), ctx.random_below(1000), ctx.random_fraction()
    return f"{drawn.hex()} {number} {int(fraction * 1_000_000)} {ctx.new_id()}"


@app.command("below BOUND TIMES")
def below(ctx: Context, bound: str, times: str) -> str:
    return str([ctx.random_below(int(bound)) for _ in range(int(times))][-1])


@app.command("refuse TEXT [CODE]")
def refuse(ctx: Context, text: str, code: str | None = None) -> None:
    raise Refusal(text, code=code)


@app.command("fail KEY")
def fail(ctx: Context, key: str) -> None:
    with items.lock(ctx, key) as entry:
        entry.set(b"before")
        raise RuntimeError("the stub fails on purpose")


@app.command("cheat KEY", reads_only=True)
def cheat(ctx: Context, key: str) -> None:
    items.put(ctx, key, b"x")


@app.command("pid")
def pid(ctx: Context) -> str:
    return str(os.getpid())


@app.command("exit")
def exit_process(ctx: Context) -> None:
    os._exit(3)


@app.command("spin")
def spin(ctx: Context) -> None:
    while True:
        pass


@app.fallback
def reverse(ctx: Context, command: bytes) -> bytes:
    return command[::-1]


def with_own_memory() -> Application:
    app = Application("stub")
    mutex = app.mutex("total")
    total = 0

    @app.command("add NUMBER")
    def add(ctx: Context, number: str) -> str:
        nonlocal total
        with mutex.lock(ctx) as guard:
            total += int(number)
            guard.notify_all()
            return str(total)

    @app.command("reach NUMBER")
    def reach(ctx: Context, number: str) -> str:
        with mutex.lock(ctx) as guard:
            guard.wait_while(lambda: total < int(number))
            return str(total)

    def restore(snapshot: bytes) -> None:
        nonlocal total
        total = int(snapshot)

    app.memory(lambda: str(total).encode(), restore)
    return app


def with_numbers() -> Application:
    app = Application("stub", atomic=False)
    floats = app.table("floats")
    amounts = app.table("amounts", exact_numbers=True)

    @app.command("store KEY JSON")
    def store(ctx: Context, key: str, text: str) -> None:
        floats.put(ctx, key, json.loads(text))

    @app.command("rewrite KEY")
    def rewrite(ctx: Context, key: str) -> None:
        floats.put(ctx, key, floats.get(ctx, key))

    @app.command("keep KEY NUMBER")
    def keep(ctx: Context, key: str, number: str) -> None:
        amounts.put(ctx, key, {"amount": [Decimal(number)]})

    @app.command("amount KEY")
    def amount(ctx: Context, key: str) -> str:
        value = amounts.get(ctx, key)
        return MISSING if value is None else f"{Decimal(value['amount'][0]):f}"

    return app


def chosen(arguments: list[str]) -> Application:
    match arguments[:1]:
        case ["typed"]:
            # The variants without types must not import pydantic.
            import typed_stub

            return typed_stub.app
        case ["indexes"]:
            import indexes_stub

            return indexes_stub.app
        case ["users"]:
            import users_stub

            return users_stub.app
        case ["releases"]:
            return releases_stub.version(arguments[-1])
        case ["sequence"]:
            return sequence_stub.app
        case [name]:
            return {"memory": with_own_memory(), "numbers": with_numbers(), "atomic": atomic_stub.app}[name]
    return app


if __name__ == "__main__":
    chosen(sys.argv[1:]).run()
