"""The application of the measurement `export`."""

from datetime import timedelta

from smrcloud import Application, Context

app = Application("ward", atomic=True)
patients = app.table("patients")
patients.index("by_name", ["name"])


@app.command("fill FIRST END NOTE_BYTES")
def fill(ctx: Context, first: str, end: str, note_bytes: str) -> None:
    for number in range(int(first), int(end)):
        key, weight, note = f"p{number:08}", 50 + number % 200 / 4, "x" * int(note_bytes)
        patients.put(ctx, key, {"name": f"Zoë {number}", "ward": number % 40, "weight": weight, "note": note})
        if number % 10 == 0:
            ctx.set_timer(key, timedelta(days=30), "discharge", key)


@app.command("discharge KEY")
def discharge(ctx: Context, key: str) -> None:
    patients.delete(ctx, key)


app.run()
