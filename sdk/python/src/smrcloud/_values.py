"""Values of the language as JSON. pydantic is imported by the first call that needs it."""

import json
from collections.abc import Sequence
from decimal import Decimal
from typing import Any

from ._codec import Codec, float_holds, write_exactly
lazy from ._stored import StoredType
lazy from ._types import JsonType, plain


def typed_codec(annotation: object, place: str, *, keeps_fields: bool = True) -> Codec[Any]:
    return StoredType(JsonType(annotation, place), keeps_fields=keeps_fields).codec()


def write_value(value: object) -> str:
    return write_exactly(plain(value))


# `json.loads` would build one for each value.
_DECODER = json.JSONDecoder(parse_float=lambda number: (float if float_holds(number) else Decimal)(number))


def read_value(text: str, annotation: object = None) -> Any:
    """Without an annotation, a fraction is a `float`, or a `Decimal` if a float would round it."""
    if annotation is not None:
        return JsonType(annotation, "the result").read(text)
    return _DECODER.decode(text)


def words_of(values: Sequence[object]) -> tuple[list[str], list[int]]:
    """The words, and the indexes of those that are JSON. None at the end stands for a missing argument."""
    given = list(values)
    while given and given[-1] is None:
        given.pop()
    parts = [value if isinstance(value, str) else plain(value) for value in given]
    words = [value if isinstance(value, str) else write_exactly(value) for value in parts]
    return words, [index for index, value in enumerate(parts) if not isinstance(value, str)]
