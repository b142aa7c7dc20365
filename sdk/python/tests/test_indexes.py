import json
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any, Literal, TypedDict
from uuid import UUID, uuid4

import admissions
import pytest
from host import Host
from pydantic import BaseModel, Field

from smrcloud import Application, Context, Page, Refusal
from smrcloud._generated import application_pb2 as pb
from smrcloud._indexes import find_fields
from smrcloud.testing import Fault, Service

# The values of Zoe precede those of Ann, against the order of their keys.
ZOE_AND_ANN: dict[str, list[object]] = {
    "caseId": [UUID(int=9), UUID(int=10)],
    "email": ["a@example.org", "B@example.org"],
    "care": ["intensive", "normal"],
    "born": ["1999-12-31", "2000-01-01"],
    "admitted": ["2027-02-04T01:00:00+02:00", "2027-02-04T00:00:00.5Z"],
    "seen": ["1999-01-01T00:00:00Z", "2027-01-01T00:00:00Z"],
    "bed": [9, 10],
    "owed": [Decimal("98765432109876543.21"), Decimal("98765432109876543.22")],
    "fee": [9.5, 10],
    "homeAddress": [{"town/city": "Bonn"}, {"town/city": "Ulm"}],
    "scores": [{"pain": 1e-7}, {"pain": 0.1}],
    "notes": [{"diet": {"kind": False}}, {"diet": {"kind": "vegan"}}],
}


class Place(TypedDict):
    city: str


class Stay(BaseModel):
    place: Place
    tags: list[str] | None
    length: timedelta
    previous: Stay | None
    pin: str = Field(default="1234", exclude=True)


@dataclass
class Birth:
    kind: Literal["birth"]
    at: datetime


@dataclass
class Transfer:
    kind: Literal["transfer"]
    at: datetime | None
    stay: Stay


@pytest.fixture(scope="module")
def service() -> Iterator[Service]:
    with Service(sys.executable, admissions.__file__) as service:
        for position, key in enumerate(["zoe", "ann"]):
            patient = {field: values[position] for field, values in ZOE_AND_ANN.items()}
            service.command("admit", {"key": key, "patient": patient})
        yield service


def found(service: Service, verb: str, **arguments: object) -> list[str]:
    return [key for key, _ in service.command(verb, arguments, result=Page[admissions.Patient])]


@pytest.mark.parametrize("field", admissions.FIELDS)
def test_a_field_is_found_and_sorted_by_its_value(service: Service, field: str) -> None:
    assert found(service, "alike", field=field, key="ann") == ["ann"]
    assert found(service, "since", field=field) == ["zoe", "ann"]


def test_validators_apply_to_a_query_and_constraints_do_not(service: Service) -> None:
    assert found(service, "having", field="email", value="A@Example.org") == ["zoe"]
    assert found(service, "having", field="case_id", value=UUID(int=10).hex.upper()) == ["ann"]
    assert found(service, "having", field="bed", value=0) == []
    assert found(service, "since", field="bed", start=9.5) == ["ann"]
    assert found(service, "since", field="admitted", start=date(2027, 2, 4)) == ["ann"]


def test_a_wrong_type_is_a_fault_and_a_wrong_limit_a_refusal(service: Service) -> None:
    with pytest.raises(Fault, match="TypeError"):
        found(service, "having", field="email", value=7)
    with pytest.raises(Refusal, match="at least 1"):
        found(service, "since", field="bed", limit=-1)
    assert found(service, "since", field="bed", limit=2**40) == ["zoe", "ann"]


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        (["place.citty"], "no field `citty`; it has `city`"),
        (["place.city.name"], "no field `name`; it has none"),
        (["place"], "not stored as text, a number or a boolean"),
        (["tags"], "not stored as text, a number or a boolean"),
        (["length"], "store a number"),
        (["pin"], "is excluded"),
        ("place.city", "needs a list of fields"),
    ],
)
def test_a_wrong_field_is_named_at_the_declaration(app: Application, fields: Any, reason: str) -> None:
    with pytest.raises(TypeError, match=f"index `by` of `stays`.*{reason}"):
        app.table("stays", Stay).index("by", fields)


def test_an_index_reaches_into_unions_and_recursive_types(app: Application, host: Host) -> None:
    events = app.table("events", Birth | Transfer)
    events.index("by", ["kind", "at", "stay.previous.place.city"])
    host.serve(app)
    table = host.declaration.containers[-1]
    assert host.declaration.version == 6
    assert table.indexes[0].fields == ["/kind", "/at", "/stay/previous/place/city"]
    assert table.indexes[0].orders == [pb.Index.BYTES, pb.Index.TIME, pb.Index.BYTES]
    assert json.loads(table.row_schema)["$defs"]["Birth"]["properties"]["at"]["format"] == "date-time"
    with pytest.raises(RuntimeError, match="has started"):
        events.index("late", ["kind"])


class Desk(BaseModel):
    floor: int = 1
    token: str = Field(default_factory=lambda: uuid4().hex)


class Ticket(BaseModel):
    status: str = Field("open", alias="state")
    title: str | None = None
    fee: int | Decimal = Decimal("1.50")
    seal: bytes = b"\xff"
    opened: date = date(2027, 2, 3)
    desk: Desk = Field(default_factory=Desk)
    spare: Desk | None = Desk(floor=2)
    notes: dict[str, Any] = {"diet": "none"}


@pytest.mark.parametrize(
    ("path", "defaults"),
    [
        ("status", {0: '"open"'}),
        ("title", {}),
        ("fee", {0: '"1.50"'}),
        ("seal", {0: '{"base64":"/w=="}'}),
        ("opened", {0: None}),
        ("desk.floor", {0: "1", 1: "1"}),
        ("desk.token", {0: None, 1: None}),
        ("spare.floor", {0: "2", 1: "1"}),
        ("spare.token", {0: None, 1: None}),
        ("notes.diet", {0: '"none"'}),
        ("notes.other.kind", {}),
    ],
)
def test_an_index_knows_what_is_read_from_a_row_without_its_field(path: str, defaults: object) -> None:
    [found] = find_fields([path], Ticket, "index")
    assert (found.defaults, found.order == pb.Index.NUMBER) == (defaults, path == "fee")


def test_a_query_that_does_not_fit_its_index_is_explained(app: Application) -> None:
    index, ctx = app.table("births", Birth).index("by", ["kind", "at"]), Context.__new__(Context)
    with pytest.raises(TypeError, match="fewer fields"):
        index.get(ctx, 1, 2, 3)
    with pytest.raises(TypeError, match="by name"):
        index.range(ctx, "a", "c")
    with pytest.raises(TypeError, match="seconds since 1970"):
        index.range(ctx, "birth", start="2027")
    with pytest.raises(TypeError, match="use `range`"):
        index.prefix(ctx, "birth", starts_with="2027")


def test_a_stream_declares_its_greatest_age(app: Application, host: Host) -> None:
    app.stream("log", age_max=timedelta(minutes=1))
    host.serve(app)
    assert (host.declaration.version, host.declaration.containers[-1].stream.age_ms_max) == (6, 60_000)
