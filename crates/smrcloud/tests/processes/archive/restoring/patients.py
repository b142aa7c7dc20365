"""The argument `converted` makes it the second release."""

import os
import sys
from dataclasses import dataclass
from pathlib import Path

from smrcloud import Application, Context


@dataclass
class Stay:
    bed: int


def to_stay(_ctx: Context, _name: str, bed: int) -> Stay:
    return Stay(bed)


def to_bed(_ctx: Context, _name: str, stay: Stay) -> int:
    return stay.bed


app = Application("ward", atomic=True)
is_converted = "converted" in sys.argv
patients = app.table("patients")
if is_converted:
    app.convert("stays", "patients", to_stay, reverse=to_bed)


@app.command
def admit(ctx: Context, name: str) -> None:
    patients.put(ctx, name, {"bed": 1} if is_converted else 1)


@app.command
def discharge(ctx: Context, name: str) -> None:
    patients.delete(ctx, name)


@app.command
def census(ctx: Context) -> str:
    return " ".join(f"{name}={stay}" for name, stay in patients.scan(ctx))


@app.command
def gamble(ctx: Context, name: str) -> None:
    patients.put(ctx, name, int(os.urandom(4).hex(), 16))


@app.command
def hang(ctx: Context, name: str) -> None:
    patients.put(ctx, name, 0)
    while True:
        pass


@app.command
def admit_from(ctx: Context, file: str) -> None:
    patients.put(ctx, Path(file).read_text(), 1)


app.run()
