"""Values of the language as JSON. pydantic is imported by the first call that needs it."""

import json
from collections.abc import Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from ._codec import float_holds, write_exactly

if TYPE_CHECKING:
    from ._types import JsonType


def json_type(annotation: object, place: str) -> "JsonType":
    from ._types import JsonType

    return JsonType(annotation, place)


def write_value(value: object) -> str:
    return write_exactly(_plain(value))


def read_value(text: str, annotation: object = None) -> Any:
    """Without an annotation, a fraction is a `float`, or a `Decimal` if a float would round it."""
    if annotation is not None:
        return json_type(annotation, "the result").read(text)
    return json.loads(text, parse_float=lambda number: (float if float_holds(number) else Decimal)(number))


def words_of(values: Sequence[object]) -> list[str]:
    """None at the end stands for an optional argument that is not given."""
    given = list(values)
    while given and given[-1] is None:
        given.pop()
    return [_word(value) for value in given]


def _word(value: object) -> str:
    # The protocol's messages have always taken bytes in UTF-8 for text.
    if isinstance(value, bytes):
        return value.decode()
    converted = value if isinstance(value, str) else _plain(value)
    return converted if isinstance(converted, str) else write_exactly(converted)


def _plain(value: object) -> Any:
    from ._types import plain

    return plain(value)
