"""Shows, and holds on their seats."""

from datetime import timedelta
from typing import Annotated

from pydantic import BaseModel, Field
from smrcloud import Context, Refusal

from . import office

Show = Annotated[str, Field(pattern="^[a-z0-9-]+$", max_length=40)]
Seat = Annotated[int, Field(ge=1, le=9999)]


class Hold(BaseModel):
    number: int
    show: str
    seats: list[int]


class Change(BaseModel):
    show: str
    seats: list[int]
    are_free: bool


sizes = office.table("sizes", int)
taken = office.table("taken", int)  # "SHOW/SEAT": the number of the hold
holds = office.table("holds", Hold)
numbers = office.counter("numbers")
changes = office.stream("changes", Change, readable=True, allow="anyone")


@office.command(allow=["clerk"])
def create(ctx: Context, show: Show, size: Seat) -> None:
    """Opens a show with the seats 1 to SIZE."""
    if sizes.get(ctx, show) is not None:
        raise Refusal(f"there is a show {show} already")
    sizes.put(ctx, show, size)


@office.command(reads_only=True, allow="anyone")
def free(ctx: Context, show: Show) -> list[int]:
    """Lists the seats that are neither held nor booked."""
    gone = {int(key.partition("/")[2]) for key, _ in taken.scan(ctx, prefix=f"{show}/")}
    return [seat for seat in range(1, size_of(ctx, show) + 1) if seat not in gone]


@office.command
def hold(ctx: Context, show: Show, seats: Annotated[list[Seat], Field(min_length=1, max_length=10)]) -> Hold:
    """Holds all of these seats for ten minutes, or none."""
    size = size_of(ctx, show)
    held = Hold(number=numbers.add(ctx, 1), show=show, seats=seats)
    for seat in seats:
        if seat > size or taken.get(ctx, f"{show}/{seat}") is not None:
            raise Refusal(f"seat {seat} is not free")  # also undoes the writes so far
        taken.put(ctx, f"{show}/{seat}", held.number)
    holds.put(ctx, str(held.number), held)
    ctx.set_timer(f"hold/{held.number}", timedelta(minutes=10), "expire", held.number)
    changes.append(ctx, Change(show=show, seats=seats, are_free=False))
    return held


@office.command(private=True, frees_space=True)
def expire(ctx: Context, number: int) -> None:
    held = end_hold(ctx, number)
    for seat in held.seats:
        taken.delete(ctx, f"{held.show}/{seat}")
    changes.append(ctx, Change(show=held.show, seats=held.seats, are_free=True))


def end_hold(ctx: Context, number: int) -> Hold:
    held = holds.get(ctx, str(number))
    if held is None:
        raise Refusal(f"there is no hold {number}; it may have expired")
    holds.delete(ctx, str(number))
    ctx.cancel_timer(f"hold/{number}")
    return held


def size_of(ctx: Context, show: str) -> int:
    size = sizes.get(ctx, show)
    if size is None:
        raise Refusal(f"there is no show {show}")
    return size
