"""Converts the entries that the host passes for a migration."""

import hashlib
from collections.abc import Callable, Mapping
from typing import Any

from ._agreed import Seed, branch
from ._annotations import ABSENT, Annotations, Unresolved, is_bytes, is_optional
from ._codec import BYTES, Codec, checked, write_exactly
from ._context import Context
from ._generated import application_pb2 as pb
from ._values import read_value, typed_codec

type Converter = Callable[[Context, str, Any], object]

# For a value without an annotation. It rounds no number, whichever way its container was declared.
_UNTYPED: Codec[Any] = Codec(
    lambda value: write_exactly(value).encode(), lambda data: read_value(data.decode())
)


class Conversion:
    """One direction of a migration."""

    def __init__(self, migration: str, function: Converter, scope: Mapping[str, Any]) -> None:
        place = f"migration `{migration}`"
        annotations = Annotations(function, scope)
        if len(annotations.parameters) < 2:
            raise TypeError(f"{place}: {function!r} must take the context, the key and the value")
        old, new = map(annotations.resolve, (annotations.parameters[1].annotation, annotations.result))
        self.is_json = not is_bytes(old)
        if new is not ABSENT and is_bytes(new) == self.is_json:
            raise TypeError(f"{place}: the old and the new value must both be bytes, or neither")
        self._function = function
        self._may_remove = is_optional(new)
        self._old: Codec[Any] = _codec(old, place) if self.is_json else BYTES
        self._new: Codec[Any] = _codec(new, place) if self.is_json else BYTES

    def convert(self, ctx: Context, batch: pb.Batch) -> pb.Converted:
        converted = pb.Converted()
        for entry in batch.entries:
            seed = _seed_of_row(batch.row_seed, entry.key)
            ctx._reseed(seed)
            with branch(entry.key, seed):
                converted.entries.add(value=self._convert(ctx, entry))
        return converted

    def _convert(self, ctx: Context, entry: pb.Entry) -> bytes | None:
        value = self._function(ctx, entry.key.decode(), self._old.decode(entry.value))
        # A forgotten `return` must not empty a table.
        if value is None and not self._may_remove:
            raise TypeError("the function returned None; to remove entries, annotate it `-> TYPE | None`")
        return None if value is None else self._new.encode(value)


def _seed_of_row(row_seed: bytes, key: bytes) -> Seed:
    return lambda: hashlib.sha256(row_seed + key).digest()


def _codec(annotation: object, place: str) -> Codec[Any]:
    if isinstance(annotation, Unresolved):
        raise TypeError(f"{place}: {annotation.reason}")
    if annotation in (ABSENT, Any):
        return checked(_UNTYPED, place)
    return typed_codec(annotation, place)
