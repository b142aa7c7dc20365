"""The stub of sdk/conformance/README.md, with the argument `users`."""

from datetime import timedelta

from smrcloud import Application, Context

app = Application("stub", atomic=True)
last = app.cell("last", "nothing")
app.stream("news", str, allow=["clerk"])
app.stream("audit", str, readable=True)


@app.command("hidden")
@app.command("staff", allow=["clerk", "admin"])
@app.command("member", allow="users")
@app.command("open", allow="anyone")
def show(ctx: Context) -> str:
    if ctx.user is None:
        return "no user"
    return f"[{','.join(ctx.user.roles)}] {ctx.user.claims.get('email', '(none)')}"


@app.command("id", allow="anyone")
def show_id(ctx: Context) -> str:
    return f"{ctx.require_user().id.hex()} {ctx.caller.hex()}"


@app.command(allow="users")
def relay(ctx: Context) -> None:
    ctx.spawn("note")
    ctx.after(timedelta(seconds=1), "note")


@app.command(private=True)
def note(ctx: Context) -> None:
    last.set(ctx, show(ctx))


@app.command(reads_only=True, allow="anyone")
def noted(ctx: Context) -> str:
    return last.get(ctx)
