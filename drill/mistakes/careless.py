"""The commands of `crates/smr/examples/careless.rs` that the drill gives."""

import os
import time

from smrcloud import Application, Context

app = Application("careless", atomic=True)
slots = app.table("slots")


@app.command
def book(ctx: Context, slot: str, patient: str) -> str:
    if slots.get(ctx, slot) is not None:
        return "taken"
    slots.put(ctx, slot, patient)
    return "ok"


@app.command(reads_only=True)
def who(ctx: Context, slot: str) -> str:
    return str(slots.get(ctx, slot) or "free")


@app.command
def fill(ctx: Context, part: str) -> None:
    for row in range(10_000):
        slots.put(ctx, f"{part}/{row:05}", "x" * 90)


@app.command
def poison(ctx: Context, slot: str) -> None:
    slots.put(ctx, slot, str(os.getpid()))


@app.command
def sleep(ctx: Context, slot: str) -> None:
    while True:
        time.sleep(1)


@app.command
def spin(ctx: Context, slot: str) -> None:
    while True:
        pass


@app.command
def abort(ctx: Context, slot: str) -> None:
    os._exit(1)


app.run()
