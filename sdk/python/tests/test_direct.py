"""The short path to JSON gives the bytes and the errors of the general one."""

from collections.abc import Callable
from contextvars import Context
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Any, Literal, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from pydantic import AfterValidator, BaseModel, Field, PlainSerializer, create_model

from smrcloud._stored import StoredType
from smrcloud._types import JsonType


class Ward(Enum):
    EAST = "east"


class Floor(IntEnum):
    FIRST = 1


class Bed(BaseModel):
    number: int = Field(ge=0)
    label: str | None = None


class Cot(Bed):
    pass


@dataclass
class Room:
    window: Bed
    door: Bed
    notes: list[str] = field(default_factory=list)


class Visit(TypedDict):
    ward: Ward
    day: date


class Tree(BaseModel):
    children: list[Tree]


BED, DAY = Bed(number=1), date(2027, 2, 3)
ZONES = [None, UTC, ZoneInfo("Europe/Berlin"), timezone(timedelta(seconds=61))]
TYPES: list[Any] = [int, float, bool, str, date, datetime, UUID, Ward, Floor, Literal["east"], int | None]
TYPES += [Bed, Room, Visit, Annotated[str, Field(max_length=1)]]
VALUES: list[object] = [
    0,
    -1,
    2**70,
    10**5000,
    True,
    1.0,
    -0.0,
    1e16,
    1e-7,
    float("nan"),
    float("inf"),
    Decimal("0.1"),
    None,
]
VALUES += [
    "",
    "1",
    "east",
    '"\n\b\x1f/\\\x7f\u2028é😀',
    "\ud800",
    b"x",
    DAY,
    UUID(int=7),
    Ward.EAST,
    Floor.FIRST,
]
VALUES += [datetime(2027, 10, 31, 2, 30, 0, 500, zone, fold=1) for zone in ZONES]
VALUES += [BED, Cot(number=1), Bed.model_construct(), {"number": 1, "label": None}, Room(BED, BED, ["a"])]
VALUES += [BED.model_copy(update={key: value}) for key in ("number", "numbr") for value in (-1, "1", True)]
VALUES += [Room(BED, Cot(number=1)), {"ward": Ward.EAST, "day": DAY}, {"ward": Ward.EAST, "night": DAY}]


def outcome(write: Callable[[Any], object], value: object) -> object:
    try:
        return write(value)
    except Exception as error:
        return type(error), str(error)


@pytest.mark.parametrize("item", TYPES, ids=str)
def test_both_paths_agree_on_values_of_any_type(item: Any) -> None:
    values = [form for it in VALUES for form in (it, [it], (it,), {"b": it, "a": it}, {1: it})]
    for annotation in (item, list[item], dict[str, item]):
        short, general = JsonType(annotation, "table t"), JsonType(annotation, "table t")
        general.direct = None
        assert short.direct
        assert any(short.direct.write(value, short.read) for value in values)
        one, other = (StoredType(it, keeps_fields=False).codec().encode for it in (short, general))
        for value in values:
            assert outcome(one, value) == outcome(other, value)
            assert outcome(short.write_result, value) == outcome(general.write_result, value)


@dataclass
class Pair:
    number: float
    bed: Bed | None = None


class Keyed(TypedDict):
    number: int


@pytest.mark.parametrize("item", [int, float, str, Bed, Pair, Keyed], ids=str)
def test_both_paths_read_a_row_alike_and_keep_its_unknown_fields(item: Any) -> None:
    short, general = JsonType(item, "table t"), JsonType(item, "table t")
    general.direct = None
    assert short.direct
    assert short.direct.reads_plainly

    def write_again(kind: JsonType, row: str) -> object:
        codec = StoredType(kind, keeps_fields=True).codec()
        return Context().run(outcome, lambda data: codec.encode(codec.decode(data)), row.encode())

    for value in ("1", "-1", "1.0", '"1"', "0.10000000000000000001", "1e400", "null"):
        for row in ("#", '{"number":#}', '{"new":#,"number":1}', '{"bed":{"new":#,"number":1},"number":1}'):
            assert write_again(short, row.replace("#", value)) == write_again(
                general, row.replace("#", value)
            )


@pytest.mark.parametrize(
    "annotation",
    [
        *(Any, Decimal, set[int], dict[int, int], int | str, Tree),
        *(Annotated[int, it] for it in (AfterValidator(abs), PlainSerializer(str))),
        *(Annotated[int, it] for it in (Field(alias="a"), Field(exclude=True))),
        create_model("Open", __config__={"extra": "allow"}),
    ],
    ids=str,
)
def test_a_type_with_code_or_a_form_of_its_own_takes_the_general_path(annotation: Any) -> None:
    assert JsonType(create_model("Row", value=annotation), "table t").direct is None
