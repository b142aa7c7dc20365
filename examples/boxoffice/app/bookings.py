"""Bookings. Each has the number of its hold."""

from typing import Annotated

from pydantic import Field
from smrcloud import Context, Refusal

from . import office
from .seats import Hold, end_hold

Number = Annotated[int, Field(ge=1, le=10**15)]
Text = Annotated[str, Field(min_length=1, max_length=200)]


class Booking(Hold):
    name: str


bookings = office.table("bookings", Booking)


@office.command
def book(ctx: Context, hold: Number, name: Text) -> Booking:
    """Books the seats of a hold."""
    booked = Booking(**end_hold(ctx, hold).model_dump(), name=name)
    bookings.put(ctx, str(hold), booked)
    return booked


@office.command(reads_only=True)
def booking(ctx: Context, number: Number) -> Booking:
    """Shows a booking."""
    booked = bookings.get(ctx, str(number))
    if booked is None:
        raise Refusal(f"there is no booking {number}")
    return booked
