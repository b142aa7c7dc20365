"""Each kind of argument, a timer, a line of output, and a dependency."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Literal

from greetings import greet
from smrcloud import Application, Context, Refusal


@dataclass
class Seat:
    row: int
    area: Literal["stalls", "balcony"]
    wheelchair: bool = False


@dataclass
class Address:
    city: str
    floor: int | str | None = None


@dataclass
class Booking:
    greeting: str
    card: int
    seats: list[Seat]
    post: Address | None


app = Application("theatre", atomic=True)
bookings = app.table("bookings", Booking)


@app.command
def book(ctx: Context, guest: str, card: int, seats: list[Seat], post: Address | None = None) -> Booking:
    """Holds seats for two days."""
    if not guest.isalpha():
        raise Refusal("a name has only letters")
    print("booked for", guest, flush=True)
    booking = Booking(greet("Hello", guest), card, seats, post)
    bookings.put(ctx, guest, booking)
    ctx.set_timer(f"hold/{guest}", timedelta(days=2), "expire", guest)
    return booking


@app.command("expire GUEST", private=True)
def expire(ctx: Context, guest: str) -> None:
    bookings.delete(ctx, guest)


app.run()
