"""A program for the web, whose events go to a webhook."""

from smrcloud import Application, Context

app = Application("shop", atomic=True)
count = app.cell("count", 0)
orders = app.stream("orders", int, readable=True)


@app.command(allow="anyone")
def order(ctx: Context) -> int:
    number = count.get(ctx) + 1
    count.set(ctx, number)
    orders.append(ctx, number)
    return number


@app.command(reads_only=True, allow=["clerk"])
def total(ctx: Context) -> int:
    return count.get(ctx)


app.run()
