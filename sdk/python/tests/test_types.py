"""Types between annotations and the protocol. The conformance kit has the host's part."""

import enum
import functools
import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Annotated, Any, Literal, NewType, TypedDict

import pytest
from host import Host, result, start
from pydantic import Base64Bytes, BaseModel, Field, NaiveDatetime, create_model

from smrcloud import Application, Context, Refusal
from smrcloud._generated import application_pb2 as pb
from smrcloud._types import JsonType
from smrcloud._values import typed_codec, words_of, write_value

if TYPE_CHECKING:
    from pathlib import PurePath as Hidden

Name = NewType("Name", str)


class Color(enum.Enum):
    RED = "red"


@dataclass(frozen=True)
class Seat:
    row: Annotated[int, Field(multiple_of=2)]
    price: Decimal = Decimal("1.5")


class Order(BaseModel, strict=True):
    seats: tuple[Seat, ...]
    day: date = Field(alias="onDay")


class Scans(BaseModel, strict=True):
    pages: dict[str, tuple[Annotated[bytes, Field(max_length=1)], ...]]


class Cover(BaseModel):
    image: bytes

    def __init__(self, **fields: object) -> None:
        super().__init__(**fields)


class Node(TypedDict, total=False):
    children: list[Node]
    seat: Seat


def typed(run: int, arguments: str) -> pb.Turn:
    turn = start(run)
    turn.start.typed_arguments = arguments
    return turn


@pytest.mark.parametrize(
    ("annotation", "text", "value"),
    [
        (float, "0.1", 0.1),
        (int, "9007199254740993", 9007199254740993),
        (Decimal, '"0.00000010"', Decimal("0.00000010")),
        (list[bytes | str], '[{"base64":"/w=="},"a"]', [b"\xff", "a"]),
        (list[Decimal], '["0"]', [0]),
        (Cover, '{"image":{"base64":"/w=="}}', Cover(image=b"\xff")),
        (set[bytes], '[{"base64":""},{"base64":"/w=="}]', {b"", b"\xff"}),
        (Scans, '{"pages":{"a":[{"base64":"/w=="}]}}', Scans(pages={"a": (b"\xff",)})),
        (Decimal, '"1.000000000000000001"', Decimal("1.000000000000000001")),
        (tuple[bool, str | None], "[true,null]", (True, None)),
        (dict[int, Color], '{"1":"red"}', {1: Color.RED}),
        (list[Literal["a", 1] | Seat], '["a",1,{"price":"2.5","row":2}]', ["a", 1, Seat(2, Decimal("2.5"))]),
        (set[str], '["a","b","c","d","e","f"]', set("fedcba")),
        (Node, '{"children":[{},{"seat":{"price":"1.5","row":4}}]}', {"children": [{}, {"seat": Seat(4)}]}),
        (
            Order,
            '{"onDay":"2030-01-02","seats":[{"price":"98765432109876.54","row":0}]}',
            Order(seats=(Seat(0, Decimal("98765432109876.54")),), onDay=date(2030, 1, 2)),
        ),
    ],
)
def test_a_value_has_one_form_as_result_and_in_a_container(annotation: Any, text: str, value: object) -> None:
    kind = JsonType(annotation, "test")
    assert kind.write_result(value) == text
    codec = typed_codec(annotation, "test")
    assert codec.encode(value) == text.encode()
    assert codec.decode(text.encode()) == value


def test_a_row_may_have_text_for_bytes_and_a_number_for_a_decimal() -> None:
    assert typed_codec(Scans, "test").decode(b'{"pages":{"a":["x"]}}') == Scans(pages={"a": (b"x",)})
    seat = typed_codec(Seat, "test").decode(b'{"price":98765432109876543.21,"row":2}')
    assert seat == Seat(2, Decimal("98765432109876543.21"))


def test_a_value_without_a_declared_type_has_the_same_forms() -> None:
    value = {"a": [Scans(pages={"a": (b"\xff",)}), Seat(2, Decimal("1E+2"))]}
    expected = '{"a":[{"pages":{"a":[{"base64":"/w=="}]}},{"price":"100","row":2}]}'
    assert write_value(value) == JsonType(dict, "test").write_result(value) == expected


@pytest.mark.parametrize("text", ["NaN", "-Infinity", "1e4096", "0e-4096"])
def test_a_decimal_without_a_short_text_is_refused(text: str) -> None:
    with pytest.raises(Refusal, match=r"argument `seat.price`: .*finite"):
        JsonType(Seat, "test").read_argument("seat", {"row": 2, "price": text})
    with pytest.raises(ValueError, match=r"(?s)price.*finite"):
        typed_codec(Seat, "test").encode(Seat(2, Decimal(text)))


def test_the_schema_of_a_row_has_the_formats_that_an_import_knows() -> None:
    fields: dict[str, Any] = {"decimal": Decimal, "binary": bytes, "byte": Base64Bytes, "date": date}
    fields |= {"date-time": datetime, "local-date-time": NaiveDatetime}
    schema = json.loads(JsonType(create_model("Row", **fields), "test").row_schema() or "")
    assert {name: each["format"] for name, each in schema["properties"].items()} == {it: it for it in fields}


@pytest.mark.parametrize("annotation", [list[float], list[Any], tuple[Any, Decimal]])
def test_a_stored_number_is_not_rounded(annotation: Any) -> None:
    with pytest.raises(ValueError, match="more digits than a float"):
        typed_codec(annotation, "test").decode(b"[1.000000000000000001,1]")


@pytest.mark.parametrize(("annotation", "value"), [(Seat, Seat(1)), (int, "x"), (list[Any], [float("nan")])])
def test_a_value_that_could_not_be_read_is_not_stored(annotation: Any, value: object) -> None:
    with pytest.raises(ValueError, match=r"validation error|Out of range"):
        typed_codec(annotation, "test").encode(value)


def test_the_signature_gives_usage_schemas_and_description(host: Host, app: Application) -> None:
    @dataclass
    class Local:
        seat: Seat

    @app.command
    def book(ctx: Context, order: Local, count: int = 2, *, color: Color, note: str = "") -> list[Seat]:
        """Books seats.

        Twice by default.
        """
        assert (color, note) == (Color.RED, "n")
        return [order.seat] * count

    host.serve(app)
    (declared,) = host.declaration.commands
    assert declared.usage == "book ORDER COLOR [COUNT] [NOTE]"
    assert declared.description == "Books seats.\n\nTwice by default."
    assert json.loads(declared.parameters[2].schema) == {"type": "integer", "default": 2}
    assert json.loads(declared.result_schema)["items"] == {"$ref": "#/components/schemas/Seat-Output"}
    price = json.loads(host.declaration.schemas["Seat-Input"])["properties"]["price"]
    assert price == {"anyOf": [{"type": "string", "format": "decimal"}, {"type": "number"}], "default": "1.5"}
    step = host.step(typed(1, '{"order": {"seat": {"row": 2}}, "color": "red", "note": "n"}'))
    assert step.result == '[{"price":"1.5","row":2},{"price":"1.5","row":2}]'


def test_no_handler_refuses_by_its_text(host: Host, app: Application) -> None:
    @app.command("old")
    @app.command
    def text(ctx: Context) -> str:
        return "error: no"

    @app.command("either")
    def either(ctx: Context) -> str | int:
        return "error: no"

    host.serve(app)
    steps = [host.step(start(index + 1, index)) for index in range(3)]
    assert [step.result or step.text for step in steps] == ["error: no", "error: no", '"error: no"']


def test_a_constraint_that_the_host_does_not_check_names_its_field(host: Host, app: Application) -> None:
    @app.command
    def book(ctx: Context, *groups: list[int | Seat] | None) -> None:
        pass

    host.serve(app)
    reply = host.step(typed(1, '{"groups": [null, [{"row": 2}, {"row": 3}]]}')).reply
    assert reply == b"error: argument `groups[1][1].row`: Input should be a multiple of 2"


def as_json(handler: Callable[..., object]) -> Callable[..., str]:
    return functools.wraps(handler)(lambda ctx, *words: json.dumps(handler(ctx, Seat(2), *words)))


def test_handlers_of_text_are_declared_as_before(
    host: Host, app: Application, capsys: pytest.CaptureFixture[str]
) -> None:
    @app.command("a NAME PATH [ANY] [REST...]")
    def a(
        ctx: Hidden, name: Name, path: Hidden, either: int | str = 0, *rest: Annotated[str, "doc"]
    ) -> Literal["yes"] | bytes | None:
        return None

    @app.command("b")
    def b(ctx: Context, retries: int = 3) -> Any:
        return str(retries)

    @app.command("c WORD")
    @as_json
    def c(ctx: Context, supplied: Seat, word: str) -> Context:
        return ctx

    host.serve(app)
    assert not host.declaration.reads_samples
    assert not any(each.parameters or each.result_schema for each in host.declaration.commands)
    assert host.declaration.commands[1].usage == "b"
    assert "parameter `path`: the annotation 'Hidden' cannot be evaluated" in capsys.readouterr().err


def test_a_decorator_may_write_the_result_as_text(host: Host, app: Application) -> None:
    @app.command("rows")
    @as_json
    def rows(ctx: Context, supplied: Seat) -> list[int]:
        return [supplied.row]

    host.serve(app)
    assert host.step(start(1)).text == "[2]"


def test_a_program_without_types_does_not_import_pydantic() -> None:
    program = """
import atexit, sys, smrcloud.client, smrcloud.testing
atexit.register(lambda: print("pydantic" in sys.modules))
app = smrcloud.Application("test")
app.table("items")
@app.command
def get(ctx: smrcloud.Context, key: str) -> str | None: ...
app.run()
"""
    assert subprocess.run([sys.executable, "-c", program], capture_output=True).stdout == b"False\n"


def function(ctx: Context, call: Callable[[], None]) -> None: ...
def objects(ctx: Context, seats: set[Seat]) -> None: ...
def hidden(ctx: Context, count: int, path: Hidden) -> None: ...
def count(ctx: Context, count: int) -> None: ...
def field(ctx: Context, count: int = Field(ge=1)) -> None: ...
def context(ctx: Context) -> Context:
    return ctx


@pytest.mark.parametrize(
    ("usage", "handler", "expected"),
    [
        ("", function, "`function CALL`, parameter `call`: the type .* has no form in JSON"),
        ("", objects, "a set of objects has no fixed order"),
        ("", context, "its result: the type .* has no form in JSON"),
        ("", field, "write `Annotated"),
        ("a COUNT PATH", hidden, "parameter `path`: the annotation 'Hidden' cannot be evaluated"),
        ("a", count, "parameter `count` has no word in the usage"),
        ("a B C", count, "fewer parameters"),
        ("a [B]", count, "needs a default"),
        ("a B...", count, r"must be `\*count`"),
    ],
)
def test_a_handler_that_cannot_be_served_is_refused(
    app: Application, usage: str, handler: Callable[..., object], expected: str
) -> None:
    app.command(usage)(handler)
    with pytest.raises(TypeError, match=expected):
        app.run()


def test_values_become_words() -> None:
    values = ["a", b"b", 1, True, None, Color.RED, date(2030, 1, 2), Seat(2), timedelta(0), None]
    words = [
        "a",
        '{"base64":"Yg=="}',
        "1",
        "true",
        "null",
        "red",
        "2030-01-02",
        '{"price":"1.5","row":2}',
        "PT0S",
    ]
    assert words_of(values)[0] == words
    assert words_of(["a", "5", 5, None, "null", None]) == (["a", "5", "5", "null", "null"], [2, 3])


def test_a_scan_covers_what_range_and_prefix_share(host: Host, app: Application) -> None:
    items = app.table("items")
    app.command("scan")(lambda ctx: items.scan(ctx, "b1", "c", prefix="b", backwards=True))
    host.serve(app)
    assert host.step(start(1)).operations[0].scan_back == pb.Scan(start=b"b1", end=b"b\xff")


def test_a_migration_that_forgets_its_result_removes_nothing(host: Host, app: Application) -> None:
    app.convert("forgetful", "items", lambda ctx, key, value: value.append(1))
    host.serve(app)
    step = host.step(pb.Turn(run=1, start=pb.Start(batch=pb.Batch(entries=[pb.Entry(value=b"[]")]))))
    assert (step.failure_type, "returned None" in step.failure) == ("TypeError", True)


def test_a_typed_cell_gives_its_type(host: Host, app: Application) -> None:
    cell = app.cell("seat", Seat(2), Seat)
    app.command("get")(lambda ctx: str(cell.get(ctx).row))
    host.serve(app)
    for run, stored, reply in [(1, None, "2"), (2, b'{"row":4}', "4")]:
        host.step(start(run))
        assert host.step(result(run, stored)).text == reply
