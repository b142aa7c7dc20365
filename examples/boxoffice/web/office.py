"""The box office with the commands of its page. `hold` and `book` take any name, so the web gets neither."""

from typing import Annotated

from app import office
from app.bookings import Booking, book, bookings
from app.seats import Hold, Seat, Show, hold, sizes
from pydantic import Field
from smrcloud import Context

bought = office.table("bought", Hold)  # by "USER/NUMBER"


@office.command(reads_only=True, allow="anyone")
def shows(ctx: Context) -> dict[str, int]:
    """Lists the shows, each with its number of seats."""
    return dict(sizes.scan(ctx))


@office.command(allow="users")
def buy(
    ctx: Context, show: Show, seats: Annotated[list[Seat], Field(min_length=1, max_length=10)]
) -> Booking:
    """Books all of these seats for the user, or none."""
    user, held = ctx.require_user(), hold(ctx, show, seats)
    bought.put(ctx, f"{user.id.hex()}/{held.number:015}", held)
    return book(ctx, held.number, str(user.claims.get("name", "a guest")))


@office.command(reads_only=True, allow="users")
def tickets(ctx: Context) -> list[Hold]:
    """Lists the bookings of the user."""
    return [held for _, held in bought.scan(ctx, prefix=f"{ctx.require_user().id.hex()}/")]


@office.command(reads_only=True, allow=["clerk"])
def guests(ctx: Context, show: Show) -> list[Booking]:
    """Lists the bookings of a show, with the names."""
    return [booked for _, booked in bookings.scan(ctx) if booked.show == show]


office.run()
