"""Indexes over fields whose stored form differs from their Python form."""

from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any
from uuid import UUID

from pydantic import AfterValidator, AwareDatetime, BaseModel, ConfigDict, Field, field_serializer
from pydantic.alias_generators import to_camel

from smrcloud import Application, Context, Page


class Care(Enum):
    NORMAL = "normal"
    INTENSIVE = "intensive"


class Address(BaseModel):
    city: str = Field(alias="town/city")


class Patient(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel)

    case_id: UUID
    email: Annotated[str, AfterValidator(str.lower)]
    care: Care
    born: date
    admitted: AwareDatetime
    seen: datetime
    bed: Annotated[int, Field(ge=1)]
    owed: Decimal
    fee: Decimal
    home_address: Address | None
    scores: dict[str, float]
    notes: dict[str, Any]

    @field_serializer("seen")
    def _as_seconds(self, seen: datetime) -> int:
        return int(seen.timestamp())

    @field_serializer("fee")
    def _with_cents(self, fee: Decimal) -> str:
        return f"{fee:.2f}"


FIELDS = [*list(Patient.model_fields)[:-3], "home_address.city", "scores.pain", "notes.diet.kind"]

app = Application("ward", atomic=True)
patients = app.table("patients", Patient)
indexes = {field: patients.index(field.replace(".", "_"), [field]) for field in FIELDS}


@app.command
def admit(ctx: Context, key: str, patient: Patient) -> None:
    patients.put(ctx, key, patient)


@app.command(reads_only=True)
def alike(ctx: Context, field: str, key: str) -> Page[Patient]:
    value: Any = patients.get(ctx, key)
    for step in field.split("."):
        value = value[step] if isinstance(value, dict) else getattr(value, step)
    return indexes[field].get(ctx, value)


@app.command(reads_only=True)
def having(ctx: Context, field: str, value: int | str) -> Page[Patient]:
    return indexes[field].get(ctx, value)


@app.command(reads_only=True)
def since(ctx: Context, field: str, start: float | date | None = None, limit: int = 9) -> Page[Patient]:
    return indexes[field].range(ctx, start=start, limit=limit)


if __name__ == "__main__":
    app.run()
