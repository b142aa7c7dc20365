"""Sets many timers for one moment. They share a counter, so they run one after the other."""

import time
from datetime import timedelta

from smrcloud import Application, Context

app = Application("backlog", atomic=True)
done = app.counter("done")
visits = app.counter("visits")


@app.command
def plan(ctx: Context, verb: str, first: str, count: str, due_ms: str) -> None:
    delay = timedelta(milliseconds=max(0, int(due_ms) - ctx.now_ms))
    for number in range(int(first), int(first) + int(count)):
        ctx.set_timer(f"{verb}/{number}", delay, verb)


@app.command(private=True)
def quick(ctx: Context) -> None:
    done.add(ctx, 1)


@app.command(private=True)
def slow(ctx: Context) -> None:
    done.add(ctx, 1)
    time.sleep(0.02)


@app.command
def visit(ctx: Context) -> None:
    visits.add(ctx, 1)


@app.command(reads_only=True)
def progress(ctx: Context) -> str:
    return str(done.get(ctx))


app.run()
