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


class Confirmation(Hold):
    name: str
    email: str


bookings = office.table("bookings", Booking)
confirmations = office.stream("confirmations", Confirmation, readable=True, until_acknowledged=True)


@office.command
def book(ctx: Context, hold: Number, name: Text, email: Text | None = None) -> Booking:
    """Books the seats of a hold."""
    held = end_hold(ctx, hold)
    booked = Booking(**held.model_dump(), name=name)
    bookings.put(ctx, str(hold), booked)
    if email is not None:
        confirmations.append(ctx, Confirmation(**held.model_dump(), name=name, email=email))
    return booked


@office.command(reads_only=True)
def booking(ctx: Context, number: Number) -> Booking:
    """Shows a booking."""
    booked = bookings.get(ctx, str(number))
    if booked is None:
        raise Refusal(f"there is no booking {number}")
    return booked
