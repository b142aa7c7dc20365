"""The shop on SMRCloud, written as the tutorial teaches."""

from collections import Counter

from pydantic import BaseModel
from smrcloud import Application, Context


class Item(BaseModel):
    price: int
    stock: int


class Order(BaseModel):
    customer: int
    items: list[int]
    total: int


app = Application("shop", atomic=True)
balances, stock, orders = app.table("balances", int), app.table("stock", Item), app.table("orders", Order)
numbers = app.counter("numbers")
quick_numbers = app.sequence("quick_numbers")


def key(item: int) -> str:
    return f"{item:010}"


def take(ctx: Context, item: int, entry: Item | None, count: int) -> int:
    """Lowers the stock of an item, and returns the cost."""
    assert entry is not None
    entry.stock -= count
    stock.put(ctx, key(item), entry)
    return entry.price * count


def credit(ctx: Context, customer: int, cents: int) -> int:
    balance = (balances.get(ctx, str(customer)) or 0) + cents
    balances.put(ctx, str(customer), balance)
    return balance


@app.command
def fill(ctx: Context, page: int) -> None:
    for item in range(page * 100, page * 100 + 100):
        stock.put(ctx, key(item), Item(price=item % 50 + 1, stock=10**9))


@app.command(allow="users")
def deposit(ctx: Context, customer: int, cents: int) -> int:
    return credit(ctx, customer, cents)


@app.command(allow="users")
def order(ctx: Context, customer: int, items: list[int]) -> int:
    total = 0
    for item in sorted(items):
        total += take(ctx, item, stock.get(ctx, key(item)), 1)
    credit(ctx, customer, -total)
    number = numbers.add(ctx, 1)
    orders.put(ctx, str(number), Order(customer=customer, items=items, total=total))
    return number


@app.command
def quick_order(ctx: Context, customer: int, items: list[int]) -> int:
    counts, total = Counter(sorted(items)), 0
    for item, entry in zip(counts, stock.get_many(ctx, map(key, counts)), strict=True):
        total += take(ctx, item, entry, counts[item])
    credit(ctx, customer, -total)
    number = quick_numbers.next(ctx)
    orders.put(ctx, f"q{number}", Order(customer=customer, items=items, total=total))
    return number


@app.command(reads_only=True, allow="users")
def browse(ctx: Context, page: int) -> list[Item]:
    return [item for _, item in stock.scan(ctx, prefix=f"{page:09}")]


app.run()
