"""Three tables of orders. If the first argument is `indexed`, two of them have an index."""

import sys

from smrcloud import Application, Context

app = Application("orders", atomic=True)
tables = {name: app.table(name) for name in ("plain", "large", "small")}
indexed = ("large", "small") if sys.argv[1] == "indexed" else ()
indexes = {name: tables[name].index("by_customer", ["customer", "placed"]) for name in indexed}


def _put(ctx: Context, table: str, row: int, customer: int) -> None:
    order = {"customer": f"customer-{customer}", "note": "x" * 40, "placed": 1_800_000_000 + row}
    tables[table].put(ctx, f"order-{row:08}", order)


@app.command
def fill(ctx: Context, table: str, first: str, end: str) -> None:
    for row in range(int(first), int(end)):
        _put(ctx, table, row, row)


@app.command
def write(ctx: Context, table: str, row: str, customer: str) -> None:
    _put(ctx, table, int(row), int(customer))


@app.command(reads_only=True)
def find(ctx: Context, table: str, customer: str) -> str:
    return " ".join(key for key, _ in indexes[table].get(ctx, f"customer-{customer}"))


app.run()
