"""The stub of sdk/conformance/README.md, with the argument `indexes`."""

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from decimal import Decimal
from functools import partial
from typing import Annotated, Any

from pydantic import Field

from smrcloud import Application, Context, Page, Refusal


@dataclass
class Order:
    customer: str
    number: int
    code: str | None


@dataclass
class Visit:
    at: datetime


@dataclass
class Parcel:
    weight: Annotated[int, Field(exclude_if=lambda weight: weight == 0)] = 0
    price: Decimal | None = None
    label: bytes = b""


app = Application("stub", atomic=True)
orders = app.table("orders", Order)
by_customer = orders.index("by_customer", ["customer", "number"])
by_code = orders.index("by_code", ["code"], unique=True)
documents = app.table("documents", exact_numbers=True)
by_value = documents.index("by_value", ["in.a/b"])
visits = app.table("visits", Visit)
by_time = visits.index("by_time", ["at"])
parcels = app.table("parcels", Parcel)
by_weight = parcels.index("by_weight", ["weight", "price"])
by_label = parcels.index("by_label", ["label"])
app.stream("log", str, readable=True, drops_unacknowledged=True, age_max=timedelta(days=1))

parse = partial(json.loads, parse_float=Decimal)


def walk(query: Callable[..., Page[Any]]) -> list[list[str]]:
    pages = [query()]
    while pages[-1].cursor:
        pages.append(query(cursor=pages[-1].cursor))
    return [keys_of(page) for page in pages]


def keys_of(page: Page[Any]) -> list[str]:
    return [key for key, _ in page]


def existing(found: Order | None) -> Order:
    if found is None:
        raise Refusal("no such order")
    return found


@app.command
def order(ctx: Context, key: str, customer: str, number: int, code: str | None = None) -> None:
    orders.put(ctx, key, Order(customer, number, code))


@app.command
def drop(ctx: Context, key: str) -> None:
    orders.delete(ctx, key)


@app.command
def swap(ctx: Context, key: str, other: str) -> None:
    first, second = map(existing, orders.get_many(ctx, [key, other]))
    orders.put(ctx, key, replace(first, code=second.code))
    by_code.get(ctx)
    orders.put(ctx, other, replace(second, code=first.code))


@app.command
def move(ctx: Context, key: str, customer: str) -> list[str]:
    with orders.lock(ctx, key) as entry:
        entry.set(replace(existing(entry.get()), customer=customer))
        return keys_of(by_customer.get(ctx, customer))


@app.command(reads_only=True)
def owner(ctx: Context, code: str) -> str:
    row = by_code.first(ctx, code)
    return row.key if row else "(none)"


@app.command(reads_only=True)
def exactly(ctx: Context, customer: str, number: int) -> list[str]:
    return keys_of(by_customer.get(ctx, customer, number))


@app.command(reads_only=True)
def between(
    ctx: Context, backwards: bool, limit: int, customer: str, start: int | None = None, end: int | None = None
) -> list[list[str]]:
    return walk(
        partial(by_customer.range, ctx, customer, start=start, end=end, backwards=backwards, limit=limit)
    )


@app.command(reads_only=True)
def names(ctx: Context, backwards: bool, limit: int, prefix: str) -> list[list[str]]:
    return walk(partial(by_customer.prefix, ctx, starts_with=prefix, backwards=backwards, limit=limit))


@app.command(reads_only=True)
def keys(ctx: Context, backwards: bool, limit: int, prefix: str) -> list[list[str]]:
    return walk(partial(orders.page, ctx, prefix=prefix, backwards=backwards, limit=limit))


@app.command(reads_only=True)
def page(ctx: Context, backwards: bool, customer: str, cursor: str | None = None) -> Page[Order]:
    return by_customer.get(ctx, customer, backwards=backwards, limit=1, cursor=cursor)


@app.command(reads_only=True)
def rows(ctx: Context, cursor: str | None = None) -> Page[Order]:
    return orders.page(ctx, limit=1, cursor=cursor)


@app.command("store KEY JSON")
def store(ctx: Context, key: str, text: str) -> None:
    documents.put(ctx, key, parse(text))


@app.command(reads_only=True)
def values(ctx: Context, start: str = "null", end: str = "null") -> list[str]:
    return keys_of(by_value.range(ctx, start=parse(start), end=parse(end)))


@app.command("equal JSON", reads_only=True)
def equal(ctx: Context, text: str) -> list[str]:
    return keys_of(by_value.get(ctx, parse(text)))


@app.command
def visit(ctx: Context, key: str, at: datetime) -> None:
    visits.put(ctx, key, Visit(at))


@app.command(reads_only=True)
def during(ctx: Context, start: datetime, end: datetime) -> list[str]:
    return keys_of(by_time.range(ctx, start=start, end=end))


@app.command
def parcel(ctx: Context, key: str, weight: int, label: bytes, price: Decimal | None = None) -> None:
    parcels.put(ctx, key, Parcel(weight, price, label))


@app.command
def forward(ctx: Context, key: str, other: str) -> None:
    found = parcels.get(ctx, key) or Parcel()
    ctx.spawn("parcel", other, found.weight, found.label, found.price)


@app.command(reads_only=True)
def label(ctx: Context, key: str) -> bytes:
    return (parcels.get(ctx, key) or Parcel()).label


@app.command(reads_only=True)
def price(ctx: Context, key: str) -> Decimal | None:
    return (parcels.get(ctx, key) or Parcel()).price


@app.command(reads_only=True)
def weighing(ctx: Context, weight: int) -> list[list[str]]:
    pages = by_weight.get(ctx, weight), by_weight.get(ctx, weight, None), by_weight.range(ctx, weight)
    return list(map(keys_of, pages))


@app.command(reads_only=True)
def labelled(ctx: Context, label: bytes) -> list[str]:
    return keys_of(by_label.get(ctx, label))
