"""State that the host keeps. Each method issues the same operations as in the other SDKs."""

import operator
from collections import abc
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from ._codec import Codec
from ._context import Context
from ._errors import OutOfRange
from ._generated import application_pb2 as pb
from ._indexes import Index, find_fields
from ._locks import Entry, Guard
from ._pages import Page, Pager

_ONLY_KEY = b""
# No text in UTF-8 has this byte.
_ABOVE_UTF8 = b"\xff"


class Table[T]:
    """Values by key, sorted by the UTF-8 bytes of the keys. Made by `Application.table`.

    A command holds at most one explicit lock of a table. While it does, it may use only the locked keys,
    unless the application is atomic.
    """

    def __init__(
        self, index: int, codec: Codec[T], value_type: object, editable: Callable[[], pb.Declaration]
    ) -> None:
        self._index = index
        self._codec = codec
        self._value_type = value_type
        self._editable = editable
        self._pager = Pager(index, codec)

    def index(self, name: str, fields: abc.Sequence[str], *, unique: bool = False) -> Index[T]:
        """Declares an index over fields such as `["name", "address.city"]`, in an atomic application.

        A missing field counts as its default, or else as None. With `unique`, a command is refused if two
        rows agree in all these fields at its end, and none of them is None.
        """
        table = self._editable().containers[self._index]
        found = find_fields(fields, self._value_type, f"index `{name}` of `{table.name}`")
        table.indexes.add(
            name=name,
            fields=[field.pointer for field in found],
            unique=unique,
            orders=[field.order for field in found],
            defaults=[
                pb.Default(field=position, depth=depth, value=value)
                for position, field in enumerate(found)
                for depth, value in field.defaults.items()
            ],
        )
        return Index(name, len(table.indexes) - 1, found, self._pager)

    def get(self, ctx: Context, key: str) -> T | None:
        """A copy of the value, or None. To update it in an application that is not atomic, use `lock`."""
        return self._decode(ctx._run.read(self._index, key.encode()))

    def get_many(self, ctx: Context, keys: Iterable[str]) -> list[T | None]:
        """As `get` for each key, in one request unless the command holds an explicit lock of the table."""
        encoded = _encode_keys(keys, "get_many")
        values = ctx._run.read_many(self._index, encoded)
        return [self._decode(values[key]) for key in encoded]

    def put(self, ctx: Context, key: str, value: T) -> None:
        """Stores the value."""
        ctx._run.write(self._index, key.encode(), self._codec.encode(value))

    def delete(self, ctx: Context, key: str) -> None:
        """Removes the value, if there is one."""
        ctx._run.write(self._index, key.encode(), None)

    def scan(
        self,
        ctx: Context,
        start: str = "",
        end: str | None = None,
        limit: int | None = None,
        *,
        prefix: str = "",
        backwards: bool = False,
    ) -> list[tuple[str, T]]:
        """The keys and values at one moment, from `start` (included) to `end` (excluded).

        With `prefix`, only the keys that begin with it. With `backwards`, the last key comes first, and
        `limit` counts from there.
        """
        first, behind = _bounds(start=start, end=end, prefix=prefix)
        scan = pb.Scan(start=first, end=behind, limit=limit)
        operation = pb.Operation(container=self._index)
        (operation.scan_back if backwards else operation.scan).CopyFrom(scan)
        result = ctx._run.ask(operation)
        return [(entry.key.decode(), self._codec.decode(entry.value)) for entry in result.entries]

    def page(
        self,
        ctx: Context,
        start: str = "",
        end: str | None = None,
        limit: int | None = None,
        *,
        prefix: str = "",
        backwards: bool = False,
        cursor: str | None = None,
    ) -> Page[T]:
        """As `scan`, in pages of `limit` rows. `cursor` is that of the previous page, as for an `Index`."""
        first, behind = _bounds(start=start, end=end, prefix=prefix)
        query = pb.Query(keys=pb.KeyRange(start=first, end=behind), reverse=backwards, cursor=cursor)
        return self._pager.read(ctx, query, limit)

    @contextmanager
    def lock(self, ctx: Context, key: str) -> Iterator[Entry[T, None]]:
        """Locks one key, which need not have a value."""
        encoded = key.encode()
        ctx._run.lock(self._index, [encoded])
        try:
            yield self._entry(ctx, encoded)
        finally:
            ctx._run.unlock(self._index)

    @contextmanager
    def lock_each(self, ctx: Context, keys: Iterable[str]) -> Iterator[list[Entry[T, None]]]:
        """Locks one or more different keys without a deadlock. The entries have the order of the keys."""
        encoded = _encode_keys(keys, "lock_each")
        ctx._run.lock(self._index, encoded)
        try:
            yield [self._entry(ctx, key) for key in encoded]
        finally:
            ctx._run.unlock(self._index)

    @contextmanager
    def lock_all(self, ctx: Context) -> Iterator[None]:
        """Locks the whole table, for `get`, `put`, `delete` and `scan`."""
        ctx._run.lock_all(self._index)
        try:
            yield
        finally:
            ctx._run.unlock(self._index)

    def _entry(self, ctx: Context, key: bytes) -> Entry[T, None]:
        return Entry(ctx._run, self._index, key, self._codec.encode, self._decode)

    def _decode(self, data: bytes | None) -> T | None:
        return None if data is None else self._codec.decode(data)


class Cell[T]:
    """One JSON value. Made by `Application.cell`."""

    def __init__(self, index: int, codec: Codec[T], first: T) -> None:
        self._index = index
        self._codec = codec
        self._first = self._codec.encode(first)

    def get(self, ctx: Context) -> T:
        """A copy of the value. To update it in an application that is not atomic, use `lock`."""
        return self._decode(ctx._run.read(self._index, _ONLY_KEY))

    def set(self, ctx: Context, value: T) -> None:
        """Stores the value."""
        ctx._run.write(self._index, _ONLY_KEY, self._codec.encode(value))

    @contextmanager
    def lock(self, ctx: Context) -> Iterator[Entry[T, T]]:
        """Locks the cell."""
        ctx._run.lock(self._index, [_ONLY_KEY])
        try:
            yield Entry(ctx._run, self._index, _ONLY_KEY, self._codec.encode, self._decode)
        finally:
            ctx._run.unlock(self._index)

    def _decode(self, data: bytes | None) -> T:
        return self._codec.decode(self._first if data is None else data)


class Counter:
    """A number from 0 to 2^53 - 1, at first 0. Made by `Application.counter`."""

    def __init__(self, index: int, name: str) -> None:
        self._index = index
        self._name = name

    def add(self, ctx: Context, amount: int) -> int:
        """Adds the amount, which may be negative. Returns the new number, or raises `OutOfRange`."""
        result = ctx._run.ask(pb.Operation(container=self._index, count=operator.index(amount)))
        if not result.HasField("count"):
            raise OutOfRange(f"adding {amount} would take counter {self._name} out of 0 to 2^53 - 1")
        return result.count

    def get(self, ctx: Context) -> int:
        """The current number."""
        return self.add(ctx, 0)


class Sequence:
    """Gives out the numbers from 1 on, each at most once. Made by `Application.sequence`.

    Unlike with a counter, commands do not wait for each other, and a number stays used if its command is
    refused, fails or starts again.
    """

    def __init__(self, index: int, name: str) -> None:
        self._counter = Counter(index, name)

    def next(self, ctx: Context) -> int:
        """Draws a number. It counts as a write."""
        return self._counter.add(ctx, 1)


class Stream[T]:
    """Events for subscribers and workers outside the service. Made by `Application.stream`."""

    def __init__(self, index: int, codec: Codec[T]) -> None:
        self._index = index
        self._codec = codec

    def append(self, ctx: Context, value: T) -> None:
        """Appends an event when the command commits. If the stream is full then, the command is refused."""
        ctx._run.collect(pb.Operation(container=self._index, append=self._codec.encode(value)))


class Mutex:
    """A lock without a value, for an application's own memory. Made by `Application.mutex`."""

    def __init__(self, index: int) -> None:
        self._index = index

    @contextmanager
    def lock(self, ctx: Context) -> Iterator[Guard]:
        """Locks the mutex."""
        ctx._run.lock(self._index, [_ONLY_KEY])
        try:
            yield Guard(ctx._run, self._index, _ONLY_KEY)
        finally:
            ctx._run.unlock(self._index)


def _bounds(*, start: str, end: str | None, prefix: str) -> tuple[bytes, bytes | None]:
    ends = [] if end is None else [end.encode()]
    if prefix:
        ends.append(prefix.encode() + _ABOVE_UTF8)
    return max(start.encode(), prefix.encode()), min(ends, default=None)


def _encode_keys(keys: Iterable[str], method: str) -> list[bytes]:
    if isinstance(keys, str | set | frozenset):
        raise TypeError(f"{method} needs keys in a fixed order, as in a list, not a {type(keys).__name__}")
    return [key.encode() for key in keys]
