"""Finds the value that a program reads in an indexed field, if a stored row lacks it or a parent."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from ._shapes import DICTS, MISSING, Field, Schema, Shape, without_root

# The value may differ between rows or processes.
VARIES: Any = object()

_CONSTANT_FACTORIES = (str, bytes, int, float, bool, Decimal, *DICTS)


@dataclass(frozen=True)
class Step:
    """One part of the path to an indexed field."""

    name: str
    # Of the value that has it.
    shape: Shape
    # One for each record of a union that has it. A dictionary has none.
    fields: Sequence[Field]


def default_at(path: Sequence[Step]) -> object:
    """The value at the end of the path, if a row lacks its first step."""
    first = path[0]
    # The host cannot distinguish the members of a union, and one of them never has the field.
    if len(first.fields) < len(first.shape.records):
        return None
    defaults = [schema for field in first.fields if (schema := _default_of(field.schema))]
    values = [_within_default(schema, path[1:]) for schema in defaults] or [None]
    return values[0] if all(value == values[0] for value in values) else VARIES


def _default_of(schema: Schema) -> Schema | None:
    if schema["type"] == "default":
        return schema
    return (
        _default_of(schema["schema"])
        if schema["type"].startswith("function-") and "schema" in schema
        else None
    )


def _within_default(schema: Schema, rest: Sequence[Step]) -> object:
    factory = schema.get("default_factory")
    if factory is None:
        return _within(schema.get("default"), rest)
    if factory in _CONSTANT_FACTORIES:
        return _within(factory(), rest)
    if rest and [record.kind for record in rest[0].shape.records] == [factory]:
        return default_at(rest)
    return VARIES


def _within(value: object, rest: Sequence[Step]) -> object:
    value = without_root(value)
    if value is None or value is MISSING:
        return None
    if not rest:
        # The program may have taken it from the clock or from chance at its start.
        return VARIES if isinstance(value, date | time | UUID) else value
    step = rest[0]
    if not step.fields:
        return _within(value.get(step.name), rest[1:]) if isinstance(value, DICTS) else None
    # The factory has run at the start, unless the default names the field.
    if default_at(rest) is VARIES:
        return VARIES
    return _within(step.fields[0].of(value), rest[1:])
