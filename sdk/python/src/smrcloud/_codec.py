"""Values and durations in the form of the protocol."""

import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import timedelta
from decimal import ROUND_HALF_UP, Context, Decimal
from typing import Any, NoReturn

from ._changes import refuse, untyped_changes, unwritable
from ._shapes import DICTS

read_with_decimals = json.JSONDecoder(parse_float=Decimal).decode


@dataclass(frozen=True)
class Codec[T]:
    encode: Callable[[T], bytes]
    decode: Callable[[bytes], T]
    # Only a type can lack fields.
    without_unknown_fields: Callable[[bytes], bytes] | None = None
    row_schema: Callable[[], str | None] = lambda: None

    def encode_again(self, data: bytes) -> bytes:
        """For a rehearsal. Raises if a command could not read the value."""
        if self.without_unknown_fields:
            return self.without_unknown_fields(data)
        self.decode(data)
        return data


def json_codec(*, exact_numbers: bool) -> Codec[Any]:
    write = write_exactly if exact_numbers else _ENCODER.encode
    read = read_with_decimals if exact_numbers else json.JSONDecoder(parse_float=_read_float).decode
    return Codec(lambda value: write(value).encode(), lambda data: read(data.decode()))


def checked(untyped: Codec[Any], place: str) -> Codec[Any]:
    """Refuses a value that would be read as another one."""
    write = naming_the_field(untyped.encode, place)

    def encode(value: object) -> bytes:
        data = write(value)
        refuse(untyped_changes(value), place)
        return data

    return replace(untyped, encode=encode)


def naming_the_field[T](write: Callable[[Any], T], place: str) -> Callable[[Any], T]:
    def named(value: object) -> T:
        try:
            return write(value)
        except (TypeError, ValueError) as error:
            # A value may contain itself.
            with suppress(RecursionError):
                for change in unwritable(value)[:1]:
                    error.args = (f"{change.subject(place)}: {change.reason}: {error}",)
            raise

    return named


def without_none(codec: Codec[Any]) -> Codec[Any]:
    """For tables, where None stands for a missing value."""

    def encode(value: object) -> bytes:
        if value is None:
            raise TypeError("a table cannot hold None; delete the key instead")
        return codec.encode(value)

    return replace(codec, encode=encode)


# `bytes(value)` would also take a number, and make that many zeros.
BYTES: Codec[bytes] = Codec(lambda value: memoryview(value).tobytes(), bytes)


def milliseconds(duration: timedelta) -> int:
    """Rounds down."""
    if not isinstance(duration, timedelta):
        raise TypeError(f"a duration must be a datetime.timedelta, not {type(duration).__name__}")
    if duration < timedelta(0):
        raise ValueError(f"a duration must not be negative, but is {duration.total_seconds()} s")
    return duration // timedelta(milliseconds=1)


_ADVICE = "declare the table or cell with exact_numbers=True"


def _refuse(value: object) -> NoReturn:
    advice = f"; {_ADVICE}" if isinstance(value, Decimal) else ""
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable{advice}")


# With `ensure_ascii`, a lone surrogate would pass as an escape.
_ENCODER = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_refuse)


def write_exactly(value: object) -> str:
    """`json` is several times faster, but cannot write a Decimal as a number."""
    if type(value) is int:
        return str(value)
    with suppress(TypeError, ValueError):
        return _ENCODER.encode(value)
    return _write_with_decimals(value)


def _write_with_decimals(value: object) -> str:
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError("JSON cannot hold NaN or an infinite number")
        return str(value)
    if isinstance(value, list | tuple):
        return f"[{','.join(map(_write_with_decimals, value))}]"
    if isinstance(value, DICTS):
        # `json` converts each key to text, by its own rules.
        members = (
            _ENCODER.encode({key: 0})[1:-2] + _write_with_decimals(item) for key, item in value.items()
        )
        return f"{{{','.join(members)}}}"
    return _ENCODER.encode(value)


def float_holds(text: str) -> bool:
    """Whether the nearest float would be written as this number again."""
    value = float(text)
    stored, shortest = Decimal(text), Decimal(repr(value))
    if stored == shortest:
        return True
    if not shortest.is_finite():
        return False
    # A float can lie halfway between two shortest forms. Python writes the even one, and a stored
    # row may have the larger.
    half_up = Context(prec=len(shortest.as_tuple().digits), rounding=ROUND_HALF_UP)
    return stored == half_up.create_decimal_from_float(value)


def _read_float(text: str) -> float:
    if not float_holds(text):
        raise ValueError(f"a stored number has more digits than a float holds; {_ADVICE}")
    return float(text)
