"""Finds rows by fields of their values. The host maintains the entries."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from ._codec import write_exactly
from ._context import Context
from ._generated import application_pb2 as pb
from ._pages import Page, Pager, Row
lazy from ._typed_fields import find_field
lazy from ._types import JsonType

# Only null precedes it.
_LEAST = "false"


@dataclass(frozen=True)
class IndexedField:
    # The way to the field in the stored JSON.
    keys: Sequence[str]
    order: pb.Index.Order = pb.Index.BYTES
    encode: Callable[[object], str] = write_exactly
    encode_bound: Callable[[object], str] = write_exactly
    # The JSON that is read from a row with only so many of the keys, or None if it may vary.
    defaults: Mapping[int, str | None] = frozendict()

    @property
    def pointer(self) -> str:
        return "".join("/" + key.replace("~", "~0").replace("/", "~1") for key in self.keys)


class Index[T]:
    """The rows of a table, sorted by some of their fields and then by key. Made by `Table.index`.

    A query names the `values` of the first fields, which may be None, and sees the earlier writes of its
    command. With `backwards`, the last row comes first. With `limit`, a page has a `cursor` if more rows
    follow. The command is refused if it passes the cursor of another query, or a limit below 1.
    """

    def __init__(self, name: str, position: int, fields: Sequence[IndexedField], pager: Pager[T]) -> None:
        self._name = name
        self._position = position
        self._fields = fields
        self._pager = pager

    def get(
        self,
        ctx: Context,
        *values: object,
        backwards: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Page[T]:
        """The rows with these values."""
        rows = self._equal_to(values)
        return self._pager.read(ctx, pb.Query(index=rows, reverse=backwards, cursor=cursor), limit)

    def first(self, ctx: Context, *values: object, backwards: bool = False) -> Row[T] | None:
        """The first row with these values, such as the only one in a unique index."""
        return next(iter(self.get(ctx, *values, backwards=backwards, limit=1).rows), None)

    def prefix(
        self,
        ctx: Context,
        *values: object,
        starts_with: str,
        backwards: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Page[T]:
        """The rows with these values whose next field is text that begins with `starts_with`."""
        if self._field_after(values).order != pb.Index.BYTES:
            raise TypeError(f"index `{self._name}`: a time or a number has no prefix; use `range`")
        rows = self._equal_to(values)
        rows.starts_with = starts_with
        return self._pager.read(ctx, pb.Query(index=rows, reverse=backwards, cursor=cursor), limit)

    def range(
        self,
        ctx: Context,
        *values: object,
        start: object = None,
        end: object = None,
        backwards: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Page[T]:
        """The rows with these values whose next field lies from `start` (included) to `end` (excluded).

        A bound of None is no bound. The rows whose next field is None are in no range.
        """
        field, rows = self._field_after(values), self._equal_to(values)
        rows.start = _LEAST if start is None else field.encode_bound(start)
        if end is not None:
            rows.end = field.encode_bound(end)
        return self._pager.read(ctx, pb.Query(index=rows, reverse=backwards, cursor=cursor), limit)

    def _equal_to(self, values: Sequence[object]) -> pb.IndexRange:
        if len(values) > len(self._fields):
            raise TypeError(f"index `{self._name}` has fewer fields than the {len(values)} given values")
        equal = [field.encode(value) for field, value in zip(self._fields, values, strict=False)]
        return pb.IndexRange(index=self._position, equal=equal)

    def _field_after(self, values: Sequence[object]) -> IndexedField:
        if len(values) >= len(self._fields):
            raise TypeError(
                f"index `{self._name}` has no field after the given values; "
                "pass `start`, `end` and `starts_with` by name"
            )
        return self._fields[len(values)]


def find_fields(paths: Sequence[str], value_type: object, place: str) -> list[IndexedField]:
    if isinstance(paths, str | set | frozenset) or not paths:
        raise TypeError(f'{place} needs a list of fields, such as ["name", "address.city"]')
    if value_type is None:
        return [IndexedField(path.split(".")) for path in paths]
    row = JsonType(value_type, place)
    return [find_field(row, path) for path in paths]
