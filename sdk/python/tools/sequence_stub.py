"""The stub of sdk/conformance/README.md, with the argument `sequence`."""

from smrcloud import Application, Context

app = Application("stub", atomic=True)
ids = app.sequence("ids")


@app.command("peek", reads_only=True)
@app.command("draw")
def draw(ctx: Context) -> str:
    return str(ids.next(ctx))


@app.command("waste")
def waste(ctx: Context) -> str:
    return f"error: {ids.next(ctx)}"
