"""A collection stores what it was given, and keeps the fields that its type does not know."""

import copy
import json
import re
from collections import OrderedDict, deque
from collections.abc import Callable, Mapping, Sequence
from contextvars import Context as Variables
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from functools import cached_property
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from unittest.mock import patch
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from host import RULES, Host, result, start
from pydantic import (
    AfterValidator,
    AnyUrl,
    BaseModel,
    BeforeValidator,
    Field,
    PlainSerializer,
    RootModel,
    SecretStr,
    model_validator,
    with_config,
)

from smrcloud import Application, Context, LossyWrite, Refusal, _unknown_fields
from smrcloud._codec import Codec, checked, json_codec
from smrcloud._generated import application_pb2 as pb
from smrcloud._types import JsonType
from smrcloud._values import typed_codec


class Box[T](BaseModel):
    it: T


class Bill(BaseModel):
    owed: int = Field(default=0, serialization_alias="owedCents")


class Patient(BaseModel):
    bed: int


class Visitor(BaseModel):
    bed: int


class Child(Patient):
    parent: str = ""


@dataclass(slots=True, frozen=True)
class Slotted:
    bed: int


class Row(TypedDict):
    bed: int


class Pair(NamedTuple):
    patient: Patient


@dataclass
class Account:
    balance: int = field(default=0, init=False, compare=False)
    limit = 0

    def __post_init__(self) -> None:
        self.history: list[int] = []
        self.on_change = lambda: None


State = Enum("State", "OPEN PAID")


class Unvalidated(BaseModel, use_enum_values=True):
    state: State = State.OPEN
    price: Decimal = Field("0.00")  # type: ignore[assignment]
    tags: set[str] = Field([])  # type: ignore[arg-type]
    former: int = Field(default=0, deprecated=True)


class Triage(TypedDict):
    level: Literal["red"] | None
    row: Row


@with_config(extra="allow")
class Open(TypedDict):
    row: Patient


class Excluding(BaseModel, extra="allow"):
    draft: int = Field(default=0, exclude=True)
    small: int = Field(default=0, exclude_if=lambda value: value < 5)
    _private: int = 0

    @cached_property
    def cached(self) -> int:
        return 0


class Renamed(BaseModel):
    bed: int

    @model_validator(mode="before")
    @classmethod
    def read_former_name(cls, data: Any) -> Any:
        return {"bed": data["cot"]} if "cot" in data else data


def assigned[T](value: T, **fields: object) -> T:
    for name, item in fields.items():
        setattr(value, name, item)
    return value


def codec(annotation: object) -> Codec[Any]:
    if annotation is None:
        return checked(json_codec(exact_numbers=False), "table `t`")
    return typed_codec(annotation, "table `t`")


def rewritten(annotation: object, stored: str, change: Callable[[Any], object]) -> str:
    table = codec(annotation)
    written = Variables().run(lambda: table.encode(change(table.decode(stored.encode()))))
    return json.dumps(json.loads(written), sort_keys=True, separators=(",", ":"))


@pytest.mark.parametrize(
    ("annotation", "value", "path"),
    [
        (Box[SecretStr], Box(it=SecretStr("4711")), "it"),
        (Box[list[Bill]], Box(it=[Bill(owed=5), Bill(owed=6)]), "it[].owed"),
        (Box[Patient | Visitor], Box(it=Visitor(bed=1)), "it"),
        (Box[Patient], Box(it=Child(bed=1)), "it"),
        (Box[Annotated[int, AfterValidator(lambda euros: euros * 100)]], Box(it=1), "it"),
        (Box[Any], Box(it={1: "a"}), "it"),
        (Box[Any], Box(it=date(2030, 1, 2)), "it"),
        (Box[Any], Box(it=Decimal("0.1")), "it"),
        (Box[str | date], Box(it=date(2030, 1, 2)), "it"),
        (Box[OrderedDict[str, int]], Box(it=OrderedDict(b=1, a=2)), "it"),
        (Account, assigned(Account(), balance=5), "balance"),
        (Account, assigned(Account(), limit=5), "limit"),
        (Account, assigned(Account(), history=[5]), "history"),
        (Box[Any], Box(it=State.PAID), "it"),
        (Box[Any], Box(it=(1, 2)), "it"),
        (Patient, assigned(Patient(bed=1), bed="2"), "bed"),
        (Row, {"bed": 1, "bad": 2}, "bad"),
        (Patient, Patient(bed=1).model_copy(update={"bad": 2}), "bad"),
        (None, {"seats": [{1: "a"}]}, "seats[]"),
        (None, frozendict(seats=[frozendict({1: "a"})]), "seats[]"),
        (Row, frozendict(bed=1, bad=2), "bad"),
    ],
)
def test_a_lossy_write_is_refused(annotation: object, value: object, path: str) -> None:
    subject = f"table `t`, field `{path}`: "
    with pytest.raises(LossyWrite, match=re.escape(subject)) as refusal:
        codec(annotation).encode(value)
    assert "4711" not in str(refusal.value)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Box[Excluding], Box(it=assigned(Excluding(draft=1, small=2), _private=3, cached=4, other=5))),
        (Box[Patient], Box(it={"bed": 1})),
        (tuple[float, Decimal, Decimal], (1, Decimal("10.50"), 0.1)),
        (datetime, datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))),
        (dict[UUID, set[timedelta]], {UUID(int=1): {timedelta(days=400, microseconds=1)}}),
        (RootModel[list[Pair]], RootModel[list[Pair]]([Pair(Patient(bed=1))])),
        (tuple[AnyUrl, bytes], (AnyUrl("https://example.org"), b"a")),
        (None, {"pair": (1, 2.0)}),
        (Sequence[Patient], (Patient(bed=1),)),
        (Unvalidated, assigned(Unvalidated.model_validate({}), state=State.PAID)),
        (Account, Account()),
    ],
)
@pytest.mark.filterwarnings("error")
def test_an_exclusion_or_another_spelling_is_no_loss(annotation: object, value: object) -> None:
    assert codec(annotation).encode(value)


@pytest.mark.parametrize("annotation", [frozendict[str, Decimal], dict[str, Decimal], Mapping[str, Decimal]])
def test_a_frozendict_is_stored_as_a_dict_is(annotation: object) -> None:
    prices = frozendict(b=Decimal("0.10"), a=Decimal(2))
    assert json_codec(exact_numbers=True).encode(prices) == b'{"b":0.10,"a":2}'
    assert codec(annotation).encode(prices) == b'{"a":"2","b":"0.10"}'


@pytest.mark.parametrize(("annotation", "value"), [(Box[float], Box(it=float("nan"))), (None, {"it": {1}})])
def test_a_field_without_a_form_in_json_is_named(annotation: object, value: object) -> None:
    with pytest.raises((ValueError, TypeError), match="table `t`, field `it`"):
        codec(annotation).encode(value)


@pytest.mark.parametrize(
    ("annotation", "change"),
    [
        (Patient, lambda read: assigned(read, bed=2)),
        (Patient, lambda read: read.model_copy(update={"bed": 2})),
        (Patient, lambda read: read.model_copy(update={"bed": 2}, deep=True)),
        (Slotted, lambda read: replace(copy.deepcopy(copy.copy(read)), bed=2)),
        (Row, lambda read: {**copy.deepcopy(read), "bed": 2}),
        (Row, lambda read: frozendict(read, bed=2)),
        (Row, lambda read: read.copy() | {"bed": 2}),
    ],
)
def test_unknown_fields_travel_with_a_value_and_its_copies(annotation: Any, change: Any) -> None:
    stored = '{"bed":1,"new":[3]}'
    assert rewritten(annotation, stored, change) == '{"bed":2,"new":[3]}'
    assert rewritten(annotation, stored, lambda _: annotation(bed=1)) == '{"bed":1}'


@pytest.mark.parametrize(
    ("annotation", "around"),
    [
        (Box[Row | None], '{"it":%s,"more":null}'),
        (dict[int, Slotted], '{"10":%s,"9":{"bed":1}}'),
        (dict[date, Sequence[Patient]], '{"2030-01-02":[%s]}'),
        (Triage | Row, '{"level":null,"more":1,"row":%s}'),
        (Open, '{"more":1,"row":%s}'),
        (RootModel[deque[Pair]], "[[%s]]"),
        (tuple[Box[Literal["a"]] | Patient, int], "[%s,1]"),
    ],
)
def test_unknown_fields_stay_at_any_depth(annotation: object, around: str) -> None:
    stored = around % '{"bed":1,"new":3}'
    assert rewritten(annotation, stored, copy.deepcopy) == stored


def test_unknown_fields_follow_an_item_that_moves() -> None:
    stored, moved = '[{"bed":2,"new":3},{"bed":1}]', '[{"bed":1},{"bed":2,"new":3}]'
    assert rewritten(list[Patient], stored, lambda read: read[::-1]) == moved
    by_bed = AfterValidator(lambda read: sorted(read, key=lambda each: each.bed))
    assert rewritten(Annotated[list[Patient], by_bed], stored, list) == moved


def test_unknown_fields_follow_a_key_that_is_spelt_in_another_way() -> None:
    stored = '{"2030-01-02T00:00:00+00:00":{"bed":1,"new":3}}'
    assert rewritten(dict[datetime, Patient], stored, dict) == stored.replace("+00:00", "Z")


def test_changed_items_are_not_compared_in_all_pairs() -> None:
    items = [{"it": "2030-01-02T00:00:00+00:00", "new": index} for index in range(100)]
    stored = json.dumps(items, separators=(",", ":"))
    with patch.object(_unknown_fields, "_agrees", wraps=_unknown_fields._agrees) as agrees:
        assert rewritten(list[Box[datetime]], stored, list) == stored.replace("+00:00", "Z")
    assert agrees.call_count < 1000


def test_unknown_fields_follow_a_dictionary_into_another_type() -> None:
    class Flat(Row):
        level: str

    def convert() -> bytes:
        old = codec(Triage).decode(b'{"level":"red","more":1,"row":{"bed":1,"new":3}}')
        return codec(Flat).encode({**old.pop("row"), **old})

    assert json.loads(Variables().run(convert)) == {"level": "red", "bed": 1, "more": 1, "new": 3}


def test_a_former_name_in_one_type_stays_in_another() -> None:
    stored = '{"cot":7,"it":{"cot":1}}'
    changed = rewritten(Box[Renamed], stored, lambda read: assigned(read, it=assigned(read.it, bed=2)))
    assert changed == '{"cot":7,"it":{"bed":2}}'


def test_a_former_name_does_not_undo_a_write() -> None:
    assert rewritten(Renamed, '{"cot":1,"new":3}', lambda read: assigned(read, bed=2)) == '{"bed":2,"new":3}'


@pytest.mark.parametrize("kind", [Patient, Slotted, Row])
def test_only_the_row_gets_unknown_fields(host: Host, monkeypatch: pytest.MonkeyPatch, kind: Any) -> None:
    monkeypatch.setenv("SMRCLOUD_RULES", f"{RULES},later-rule")
    app = Application("test", atomic=True)
    table, stream = app.table("t", kind), app.stream("s", kind)

    @app.command
    def touch(ctx: Context) -> list[Any]:
        read = table.get(ctx, "k")
        table.put(ctx, "k", read)
        stream.append(ctx, read)
        return [read]

    host.serve(app)
    assert host.declaration.keeps_fields
    stored, known = b'{"bed":1,"new":1.000000000000000001}', b'{"bed":1}'
    host.step(start(1))
    step = host.step(result(1, stored))
    assert (step.operations[0].write.value, step.operations[1].append) == (stored, known)
    assert step.result == '[{"bed":1}]'
    for container, count in [(0, 2), (1, 1), (0, 0)]:
        sample = pb.Sample(container=container, entries=[pb.Entry(value=stored)] * count, encodes_again=True)
        step = host.step(pb.Turn(run=2 + count, start=pb.Start(sample=sample)))
        assert step.HasField("converted")
        assert [entry.value for entry in step.converted.entries] == [known] * count


def test_a_timer_gets_the_argument_that_it_was_given(host: Host) -> None:
    app = Application("test")

    @app.command
    def plan(ctx: Context) -> None:
        ctx.after(timedelta(1), "remind", "7", Bill(owed=0))
        ctx.set_timer("t", timedelta(1), "remind", 7, Bill(owed=0), Bill(owed=5))

    @app.command
    def remind(ctx: Context, days: int, *bills: Bill) -> None: ...

    host.serve(app)
    step = host.step(start(1))
    assert (len(step.operations), step.failure_type) == (1, "LossyWrite(owed)")
    assert "parameter `bills`, field `owed`" in step.failure


@pytest.mark.parametrize(
    ("annotation", "given", "path"),
    [
        (datetime, "20270203", ""),
        (datetime | None, "-2027.5", ""),
        (date, "0", ""),
        (list[Box[datetime]], [{"it": "202702030930"}], "[].it"),
        (set[datetime], ["2027-02-03", "2027"], "[]"),
        (dict[datetime, int], {"20270203": 1}, ""),
    ],
)
def test_digits_are_no_date(annotation: object, given: object, path: str) -> None:
    kind, text = JsonType(annotation, "test"), json.dumps(given)
    with pytest.raises(Refusal, match=re.escape(f"argument `at{path}`: digits")):
        kind.read_argument("at", given)
    with pytest.raises(ValueError, match="digits"):
        codec(annotation).decode(text.encode())


def test_a_type_that_writes_digits_reads_them() -> None:
    seconds = Annotated[datetime, PlainSerializer(lambda at: f"{at.timestamp():.0f}")]
    assert rewritten(seconds, '"1900000000"', copy.copy) == '"1900000000"'


def test_digits_beside_a_date_or_for_a_validator_are_read() -> None:
    compact = BeforeValidator(lambda text: f"{text[:4]}-{text[4:6]}-{text[6:]}")
    kind = JsonType(tuple[str, date, Annotated[date, compact]], "test")
    read = kind.read_argument("at", ["12345", "1970-01-01", "20270203"])
    assert read == ("12345", date(1970, 1, 1), date(2027, 2, 3))
