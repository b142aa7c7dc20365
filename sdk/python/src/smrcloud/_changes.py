"""Finds the fields in which a value would be read as another one than was written.

It does not rely on `==` of a record, which may compare only an id, and also compares excluded fields.
A reason names types and no values, since it goes to the log.
"""

import dataclasses
import math
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from enum import Enum
from typing import Any, NamedTuple

from ._errors import LossyWrite
from ._shapes import DICTS, MISSING, SEQUENCES, Field, Record, Shape, origin, without_root

_SCALARS = frozenset({str, int, float, bool, type(None)})
_ANY = Shape.of({"type": "any"})


class Change(NamedTuple):
    reason: str
    # Such as `.seats[].row`. It has no index or key of a collection, so a type has few paths.
    path: str = ""

    def subject(self, place: str) -> str:
        return f"{place}, field `{self.path.removeprefix('.')}`" if self.path else place


def refuse(found: Iterable[Change], place: str) -> None:
    for change in found:
        raise LossyWrite(f"{change.subject(place)}: {change.reason}", change.path.removeprefix("."))


def changes(shape: Shape, given: Any, read: Any) -> list[Change]:
    if given is read or (type(given) in _SCALARS and type(read) in _SCALARS and given == read):
        return []
    if read is MISSING:
        return [Change("it would not be stored; declare it in the type")]
    if record := shape.record_of(read):
        return _of_record(record, given, read)
    if (root := without_root(read)) is not read:
        if without_root(given) is not given and origin(type(given)) is not origin(type(read)):
            return [_other(given, read)]
        return changes(shape, without_root(given), root)
    if isinstance(given, Mapping) and isinstance(read, Mapping):
        return _of_mapping(shape.member, given, read)
    if isinstance(read, SEQUENCES) and _is_like(shape, given, read) and len(given) == len(read):
        pairs = zip(given, read, strict=True)
        return _below("[]", [change for pair in pairs for change in changes(shape.item, *pair)])
    # With `use_enum_values`, a type reads each member as its value.
    if isinstance(given, Enum) and shape.declares("enum") and not shape.declares("str", "int", "any"):
        given = given if isinstance(read, Enum) else given.value
    return [] if _is_equal(given, read) else [_other(given, read)]


def untyped_changes(value: object) -> list[Change]:
    """For plain JSON, where a tuple counts as a list."""
    found = []
    if isinstance(value, DICTS):
        for key, item in value.items():
            if not isinstance(key, str):
                kind = type(key).__name__
                return [Change(f"a key of type {kind} would be read as str; use text, or declare a type")]
            if type(item) not in _SCALARS and (inner := untyped_changes(item)):
                found += _below(f".{key}", inner)
    elif isinstance(value, list | tuple):
        for item in value:
            if type(item) not in _SCALARS and (inner := untyped_changes(item)):
                found += _below("[]", inner)
    return found


def unwritable(value: object) -> list[Change]:
    """The parts of plain data that JSON cannot hold."""
    if isinstance(value, DICTS):
        return [change for key, item in value.items() for change in _below(f".{key}", unwritable(item))]
    if isinstance(value, list | tuple):
        return _below("[]", [change for item in value for change in unwritable(item)])
    if isinstance(value, float | Decimal):
        return [] if Decimal(value).is_finite() else [Change("it is not finite")]
    return [] if isinstance(value, str | int | None) else [Change("it has no form in JSON")]


def has_objects(value: object) -> bool:
    """Whether it has a model, a dataclass or a secret. Other values may stand for their form in JSON."""
    if isinstance(value, (*DICTS, *SEQUENCES)):
        return any(map(has_objects, value.values() if isinstance(value, DICTS) else value))
    return dataclasses.is_dataclass(value) or hasattr(value, "model_dump") or _is_secret(value)


def _of_record(record: Record, given: Any, read: Any) -> list[Change]:
    extra = read if isinstance(read, dict) else getattr(read, "__pydantic_extra__", None) or {}
    is_dict = isinstance(given, DICTS)
    if is_dict:
        others = {key: item for key, item in given.items() if key not in record.keys}
    elif type(given) is type(read) or origin(type(given)) is origin(type(read)):
        others = (getattr(given, "__pydantic_extra__", None) or {}) | _undeclared(record, given, read)
    else:
        return [_other(given, read)]
    found = []
    for name, field in record.fields.items():
        item = field.in_json(given) if is_dict else field.of(given)
        if item is MISSING:
            continue
        inner = changes(field.shape, item, field.of(read))
        if inner and not field.excludes(item) and not _is_unvalidated_default(field, item, field.of(read)):
            found += _below(f".{name}", inner)
    for key, item in others.items():
        found += _below(f".{key}", changes(_ANY, item, extra.get(key, MISSING)))
    return found


def _is_unvalidated_default(field: Field, given: object, read: object) -> bool:
    """pydantic converts the default in `price: Decimal = "0.00"` only when it reads the stored value."""
    is_literal = type(given) in _SCALARS or (isinstance(given, list | tuple) and not has_objects(given))
    is_converted = type(given) is not type(read) and not field.shape.declares("any")
    return is_literal and is_converted and _is_equal(given, field.default)


def _undeclared(record: Record, given: object, read: object) -> dict[str, object]:
    """Attributes such as a misspelt one in `model_copy(update=...)`, without private and cached ones."""
    attributes = getattr(given, "__dict__", {})
    if attributes.keys() <= record.fields.keys():
        return {}
    public = [name for name in attributes if name not in record.fields and not name.startswith("_")]
    return {name: attributes[name] for name in public if not _is_restored(read, name, attributes[name])}


def _is_restored(read: object, name: str, given: object) -> bool:
    """By the class or by `__post_init__`. Only data is compared, not an object such as a lock or a parent."""
    if hasattr(getattr(type(read), name, None), "__get__"):
        return True
    restored = getattr(read, name, MISSING)
    try:
        return restored is not MISSING and (bool(unwritable(restored)) or _is_equal(given, restored))
    except RecursionError:
        return True


def _of_mapping(member: Shape, given: Mapping[Any, Any], read: Mapping[Any, Any]) -> list[Change]:
    if given.keys() != read.keys():
        return [Change("it would be read with other keys; declare their type, as in dict[int, str]")]
    if isinstance(given, OrderedDict) and isinstance(read, OrderedDict) and list(given) != list(read):
        return [Change("its keys would be read in sorted order; use a list of pairs")]
    return _below("[]", [change for key in given for change in changes(member, given[key], read[key])])


def _is_like(shape: Shape, given: object, read: object) -> bool:
    """A `Sequence` may be given as a tuple, and is read as a list."""
    if type(given) in SEQUENCES and shape.declares("list") != shape.declares("tuple"):
        return True
    return isinstance(given, type(read)) or (type(given) is tuple and isinstance(read, tuple))


def _is_equal(given: Any, read: Any) -> bool:
    if isinstance(given, datetime) and isinstance(read, datetime) and given.tzinfo and read.tzinfo:
        # `==` is false between time zones during the hour that repeats in autumn.
        return not given - read
    if isinstance(given, float) and isinstance(read, Decimal):
        return Decimal(str(given)) == read
    if isinstance(given, float) and isinstance(read, float) and math.isnan(given):
        return math.isnan(read)
    kind: Any = type(given)
    if kind.__eq__ is not object.__eq__:
        # The comparison of arrays has no truth value.
        with suppress(Exception):
            return bool(given == read)
    if kind is not type(read):
        return False
    try:
        return not changes(_ANY, given.__reduce_ex__(2)[1:3], read.__reduce_ex__(2)[1:3])
    except Exception:
        # The class shows neither equality nor state, so no difference is known.
        return True


def _other(given: object, read: object) -> Change:
    if _is_secret(given):
        return Change("a secret would be stored as asterisks; use str, or give it a serializer")
    if type(given) is type(read) or read is None:
        return Change("it would be read as another value; check its aliases, validators and `init`")
    old, new = type(given).__name__, type(read).__name__
    return Change(
        f"{old} would be read as {new}; declare that type, with a Literal field if it is in a union"
    )


def _is_secret(value: object) -> bool:
    return hasattr(value, "get_secret_value")


def _below(step: str, found: list[Change]) -> list[Change]:
    return [Change(change.reason, step + change.path) for change in found]
