"""The stub of sdk/conformance/README.md, with the argument `releases`."""

from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID

from smrcloud import Application, Context


@dataclass
class Offer:
    cents: int


def version(name: str) -> Application:
    app = Application("stub", atomic=True)
    is_migrated = name in ("2", "3")
    table = "offers" if is_migrated else "prices"
    prices = app.table(table, Offer if is_migrated or name == "mistyped" else int)
    motto = app.cell("motto", [] if is_migrated else "none", list[str] if is_migrated else str)
    drafts = None if name == "3" else app.bytes_table("drafts")

    @app.command(reads_only=True)
    def show(ctx: Context) -> dict[str, object]:
        shown: dict[str, object] = {table: dict(prices.scan(ctx)), "motto": motto.get(ctx)}
        if drafts:
            shown["drafts"] = {key: value.decode() for key, value in drafts.scan(ctx)}
        return shown

    if is_migrated:
        app.rename("offers", "prices", to="offers")
        app.convert("cents", "offers", to_offer, reverse=to_euros)
        app.convert(
            "mottos", "motto", lambda ctx, key, text: [text], reverse=lambda ctx, key, texts: texts[0]
        )
        app.convert("signed", "drafts", sign, reverse=unsign)
    if name == "3":
        app.drop("no-drafts", "drafts")
    if name in ("1", "releases", "strict"):
        declare_reminder(app, name)

        @app.command("set KEY EUROS")
        def set_price(ctx: Context, key: str, euros: int) -> None:
            assert drafts
            prices.put(ctx, key, euros)
            motto.set(ctx, key)
            drafts.put(ctx, key, b"draft-")

    return app


def declare_reminder(app: Application, name: str) -> None:
    @app.command("remind ID")
    def remind(ctx: Context, text: str) -> None:
        ctx.set_timer("reminder", timedelta(days=1), "expire", text)

    @app.command
    def forget(ctx: Context) -> None:
        ctx.cancel_timer("reminder")

    def expire_text(ctx: Context, text: str) -> None:
        raise ValueError("the stub fails on purpose")

    def expire_uuid(ctx: Context, uuid: UUID) -> None:
        raise ValueError("the stub fails on purpose")

    app.command("expire ID")(expire_uuid if name == "strict" else expire_text)


def to_offer(ctx: Context, key: str, euros: int) -> Offer | None:
    if euros < 0:
        raise ValueError("the stub fails on purpose")
    return Offer(100 * euros) if euros else None


def to_euros(ctx: Context, key: str, offer: Offer) -> int:
    return offer.cents // 100


def sign(ctx: Context, key: str, draft: bytes) -> bytes:
    return draft + key.encode()


def unsign(ctx: Context, key: str, draft: bytes) -> bytes:
    return draft.removesuffix(key.encode())
