"""Finds text such as "20270203" that pydantic has read as seconds since 1970, where a date was meant."""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import date, datetime
from typing import Any

from pydantic import TypeAdapter

from ._shapes import SEQUENCES, Shape, without_root

REASON = "digits alone would count as seconds since 1970; write 2027-02-03 or 2027-02-03T09:30:00Z"

_NUMBER = re.compile(r"\s*[+-]?[\d.]+(?:[eE][+-]?\d+)?\s*")
QUOTED_NUMBER = re.compile(f'"{_NUMBER.pattern}"')
_DATETIME = TypeAdapter(datetime)


def digit_dates(shape: Shape, value: Any, given: Any, path: str = "") -> Iterator[str]:
    """The paths of such dates in `value`, which was read from the JSON `given`."""
    if isinstance(given, str):
        if _NUMBER.fullmatch(given) and _is_misread([value], [given]):
            yield path
        return
    value = without_root(value)
    if isinstance(given, dict) and (record := shape.record_of(value)):
        for name, field in record.fields.items():
            yield from digit_dates(field.shape, field.of(value), field.in_json(given), f"{path}.{name}")
    elif isinstance(given, dict) and isinstance(value, Mapping):
        if _is_misread(value, given):
            yield path
        for item, text in zip(value.values(), given.values(), strict=False):
            yield from digit_dates(shape.member, item, text, f"{path}[]")
    elif isinstance(given, list) and isinstance(value, (set, frozenset, *SEQUENCES)):
        # A set has no order, and a validator may have sorted a list.
        if not isinstance(value, tuple) and _is_misread(value, given):
            yield f"{path}[]"
        elif isinstance(value, SEQUENCES):
            for item, text in zip(value, given, strict=False):
                yield from digit_dates(shape.item, item, text, f"{path}[]")


def _is_misread(values: Iterable[object], given: Iterable[object]) -> bool:
    """False if a validator of the program has read the digits in its own way."""
    days = {value.toordinal() for value in map(without_root, values) if isinstance(value, date)}
    for text in given if days else ():
        if isinstance(text, str) and _NUMBER.fullmatch(text):
            with suppress(ValueError):
                day = _DATETIME.validate_python(text).toordinal()
                # A validator may have changed the time zone.
                if days & {day - 1, day, day + 1}:
                    return True
    return False
