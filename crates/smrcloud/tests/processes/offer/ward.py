"""A program whose rows show whether it sees a file of its provider."""

from pathlib import Path

from smrcloud import Application, Context

app = Application("ward", atomic=True)
patients = app.table("patients", str)
WHERE = "free" if Path("OUTSIDE").exists() else "confined"


@app.command
def admit(ctx: Context, name: str) -> str:
    patients.put(ctx, name, WHERE)
    return WHERE


app.run()
