"""The stub of sdk/conformance/README.md, with the argument `sequence`."""

from smrcloud import Application, Context, Refusal

app = Application("stub", atomic=True)
ids = app.sequence("ids")


@app.command("peek", reads_only=True)
@app.command("draw")
def draw(ctx: Context) -> str:
    return str(ids.next(ctx))


@app.command("waste")
def waste(ctx: Context) -> None:
    raise Refusal(ids.next(ctx))
