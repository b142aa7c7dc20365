"""Bookings as text, or as objects if the first argument is `converted`. Further ones only make a release."""

import sys

from smrcloud import Application, Context

IS_CONVERTED = sys.argv[1] == "converted"

app = Application("slots", atomic=True)
slots = app.table("slots")

if IS_CONVERTED:
    app.convert(
        "objects",
        "slots",
        lambda ctx, slot, patient: {"patient": patient},
        reverse=lambda ctx, slot, row: row["patient"],
    )


@app.command
def book(ctx: Context, slot: str, patient: str) -> str:
    if slots.get(ctx, slot) is not None:
        return "taken"
    slots.put(ctx, slot, {"patient": patient} if IS_CONVERTED else patient)
    return "ok"


@app.command
def fill(ctx: Context, part: str) -> None:
    for row in range(10_000):
        slots.put(ctx, f"{part}/{row:05}", "x" * 90)


@app.command(reads_only=True)
def count(ctx: Context, prefix: str) -> str:
    """Counts the rows that have the form of this version."""
    rows = (row for _, row in slots.scan(ctx, prefix=prefix))
    return str(sum(isinstance(row["patient"] if IS_CONVERTED else row, str) for row in rows))


app.run()
