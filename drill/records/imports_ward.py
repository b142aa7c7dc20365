"""The program into which the measurement and the tests import patients."""

from datetime import date

from pydantic import BaseModel, Field
from smrcloud import Application, Context, Refusal


class Patient(BaseModel):
    name: str
    born: date
    insurance: str
    weight: float | None = Field(None, gt=0)
    ward: str = "A"


app = Application("ward", atomic=True)
patients = app.table("patients", Patient)
by_insurance = patients.index("by_insurance", ["insurance"], unique=True)
visits = app.counter("visits")


@app.command
def visit(ctx: Context, number: int, day: date) -> None:
    """Refuses a visit that is repeated or out of order."""
    if number < 0:
        raise ValueError(day)
    if visits.add(ctx, 1) != number:
        raise Refusal(f"{number} is not the next visit")


@app.command(reads_only=True)
def count(ctx: Context) -> int:
    return visits.get(ctx)


@app.command(reads_only=True)
def insured(ctx: Context, insurance: str) -> list[Patient]:
    return [row.value for row in by_insurance.get(ctx, insurance).rows]


app.run()
