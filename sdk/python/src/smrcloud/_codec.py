"""Values and durations in the form of the protocol."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Generic, TypeVar

T = TypeVar("T")

# With `ensure_ascii`, a lone surrogate would pass as an escape.
_ENCODER = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":"))


@dataclass(frozen=True)
class Codec(Generic[T]):
    encode: Callable[[T], bytes]
    decode: Callable[[bytes], T]


JSON: Codec[Any] = Codec(
    lambda value: _ENCODER.encode(value).encode(), lambda data: json.loads(data.decode())
)


def _encode_not_null(value: object) -> bytes:
    if value is None:
        raise TypeError("a table cannot hold None; delete the key instead")
    return JSON.encode(value)


# For tables, where None stands for a missing value.
JSON_NOT_NULL: Codec[Any] = Codec(_encode_not_null, JSON.decode)

# `bytes(value)` would also take a number, and make that many zeros.
BYTES: Codec[bytes] = Codec(lambda value: memoryview(value).tobytes(), bytes)


def milliseconds(duration: timedelta) -> int:
    """Rounds down."""
    if not isinstance(duration, timedelta):
        raise TypeError(f"a duration must be a datetime.timedelta, not {type(duration).__name__}")
    if duration < timedelta(0):
        raise ValueError(f"a duration must not be negative, but is {duration.total_seconds()} s")
    return duration // timedelta(milliseconds=1)
