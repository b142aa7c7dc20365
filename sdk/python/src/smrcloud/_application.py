"""The declaration of an application: its containers and commands."""

import inspect
import os
import sys
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Any, overload

from ._codec import BYTES, Codec, checked, json_codec, milliseconds, without_none
from ._commands import Command, declare_types
from ._containers import Cell, Counter, Mutex, Sequence, Stream, Table
from ._context import Context
from ._generated import application_pb2 as pb
from ._handlers import Handlers, Memory, Reply
from ._migrations import Conversion, Converter
from ._process import PROTOCOL_VERSION, serve
from ._users import Allow, declare_allow
from ._values import typed_codec
lazy from ._determinism import install
lazy from ._types import JsonType


class Application:
    """A replicated service. Declare its containers and commands, alike at each start, and call `run`.

    Each command is a transaction. Reads and writes lock their keys until the command ends, and a refusal or
    an exception has no effect. A handler may be unwound and started again, so it must change nothing but
    containers.

    With `atomic=False`, or with a `memory`, commands take their own locks, and each write stays at once.
    """

    def __init__(self, name: str, *, atomic: bool | None = None) -> None:
        # A client or a test may import the application, and keeps its interpreter as it is.
        if "SMRCLOUD_HOST" in os.environ:
            install()
        self._atomic = atomic
        self._declaration = pb.Declaration(
            version=PROTOCOL_VERSION, name=name, atomic=atomic is None or atomic, keeps_fields=True
        )
        self._handlers = Handlers()
        # Of the streams with `allow`, by the index of the container.
        self._event_types: dict[int, JsonType] = {}
        self._has_started = False

    @overload
    def table[T](self, name: str, value_type: type[T]) -> Table[T]: ...
    @overload
    def table(self, name: str, value_type: object = None, *, exact_numbers: bool = False) -> Table[Any]: ...
    def table(self, name: str, value_type: object = None, *, exact_numbers: bool = False) -> Table[Any]:
        """A table of JSON values. With `value_type`, each value is checked, and is read as that type.

        With `exact_numbers` instead, values may contain `Decimal`, and each fraction is read as one.
        """
        codec = without_none(self._codec(f"table `{name}`", value_type, exact_numbers=exact_numbers))
        declared = pb.Container(name=name, kind=pb.Container.TABLE, json=True, row_schema=codec.row_schema())
        index = self._declare(declared)
        self._handlers.codecs[index] = codec
        return Table(index, codec, value_type, self._editable)

    def bytes_table(self, name: str) -> Table[bytes]:
        """A table whose values are stored as they are."""
        index = self._declare(pb.Container(name=name, kind=pb.Container.TABLE))
        return Table(index, BYTES, None, self._editable)

    @overload
    def cell[T](self, name: str, first: T, *, exact_numbers: bool = False) -> Cell[T]: ...
    @overload
    def cell[T](self, name: str, first: object, value_type: type[T]) -> Cell[T]: ...
    @overload
    def cell(self, name: str, first: object, value_type: object) -> Cell[Any]: ...
    def cell(
        self, name: str, first: object, value_type: object = None, *, exact_numbers: bool = False
    ) -> Cell[Any]:
        """One JSON value, which is `first` until a command sets it. The rest is as for `table`."""
        codec = self._codec(f"cell `{name}`", value_type, exact_numbers=exact_numbers)
        index = self._declare(pb.Container(name=name, kind=pb.Container.CELL, json=True))
        self._handlers.codecs[index] = codec
        return Cell(index, codec, first)

    @overload
    def stream[T](
        self,
        name: str,
        value_type: type[T],
        *,
        readable: bool = False,
        until_acknowledged: bool = False,
        drops_unacknowledged: bool = False,
        bytes_max: int | None = None,
        age_max: timedelta | None = None,
        allow: Allow | None = None,
    ) -> Stream[T]: ...
    @overload
    def stream(
        self,
        name: str,
        value_type: object = None,
        *,
        readable: bool = False,
        until_acknowledged: bool = False,
        drops_unacknowledged: bool = False,
        bytes_max: int | None = None,
        age_max: timedelta | None = None,
        allow: Allow | None = None,
        exact_numbers: bool = False,
    ) -> Stream[Any]: ...
    def stream(
        self,
        name: str,
        value_type: object = None,
        *,
        readable: bool = False,
        until_acknowledged: bool = False,
        drops_unacknowledged: bool = False,
        bytes_max: int | None = None,
        age_max: timedelta | None = None,
        allow: Allow | None = None,
        exact_numbers: bool = False,
    ) -> Stream[Any]:
        """Events of an atomic application, with values as in `table`. Clients get them only if `readable`.

        Beyond `bytes_max`, which is 16 MiB by default, or `age_max`, the oldest events are dropped. An event
        that a consumer has not acknowledged stays, unless `drops_unacknowledged`. With `until_acknowledged`,
        it also stays until there is a consumer. `allow` is as for `command`, and makes the stream readable.
        """
        place = f"stream `{name}`"
        # Clients read events, so these get no unknown fields of a row.
        codec = self._codec(place, value_type, exact_numbers=exact_numbers, keeps_fields=False)
        options = pb.Stream(
            readable=readable,
            until_acknowledged=until_acknowledged,
            drops_unacknowledged=drops_unacknowledged,
            bytes_max=bytes_max,
            age_ms_max=None if age_max is None else milliseconds(age_max),
            allow=declare_allow(allow, place),
        )
        container = pb.Container(name=name, kind=pb.Container.STREAM, json=True, stream=options)
        index = self._declare(container)
        self._handlers.codecs[index] = codec
        if allow is not None and value_type is not None:
            self._event_types[index] = JsonType(value_type, place)
        return Stream(index, codec)

    def counter(self, name: str) -> Counter:
        """A number that commands change without a lock."""
        return Counter(self._declare(pb.Container(name=name, kind=pb.Container.COUNTER)), name)

    def sequence(self, name: str) -> Sequence:
        """Declares numbers with gaps. They continue a counter that had this name."""
        declared = pb.Container(name=name, kind=pb.Container.COUNTER, has_gaps=True)
        return Sequence(self._declare(declared), name)

    def mutex(self, name: str) -> Mutex:
        """A lock that all replicas grant in the same order."""
        return Mutex(self._declare(pb.Container(name=name, kind=pb.Container.MUTEX)))

    @overload
    def command[Handler: Callable[..., object]](self, usage: Handler) -> Handler: ...
    @overload
    def command[Handler: Callable[..., object]](
        self,
        usage: str = "",
        *,
        reads_only: bool = False,
        frees_space: bool = False,
        private: bool = False,
        allow: Allow | None = None,
    ) -> Callable[[Handler], Handler]: ...
    def command(
        self,
        usage: Any = "",
        *,
        reads_only: bool = False,
        frees_space: bool = False,
        private: bool = False,
        allow: Allow | None = None,
    ) -> Any:
        """Decorates the handler of a command: `book SLOT PATIENT`, `list [DOCTOR]`, `tag SLOT WORD...`.

        Without a usage, the handler's name and parameters give it. Its docstring describes the command. It
        gets the context, and each argument as its annotated type, or else as `str`. It returns text, bytes,
        None for `ok`, or a value of its annotated result type, which is sent as JSON.

        With `reads_only`, clients that may only read may give the command. With `frees_space`, it still runs
        while the state exceeds the setting `state_bytes_max`. With `private`, only timers and other commands
        may give it.

        The web reaches it only with `allow`: "anyone", "users" who have signed in, or a list of roles, of
        which a user needs one.
        """
        text, scope = "" if callable(usage) else usage, _scope_of_caller()

        def declare[Handler: Callable[..., object]](handler: Handler) -> Handler:
            self._check_not_started()
            _check_synchronous(handler)
            place = f"command `{text or getattr(handler, '__name__', handler)}`"
            command = pb.Command(
                usage=text,
                reads_only=reads_only,
                frees_space=frees_space,
                is_private=private,
                allow=declare_allow(allow, place),
            )
            self._handlers.commands.append(Command(command, handler, scope))
            return handler

        return declare(usage) if callable(usage) else declare

    def fallback[Fallback: Callable[[Context, bytes], Reply]](self, handler: Fallback) -> Fallback:
        """Decorates the handler of commands without a declared verb. It gets the context and their bytes."""
        self._check_not_started()
        _check_synchronous(handler)
        if self._declaration.has_fallback:
            raise ValueError(f"application {self._declaration.name} has a fallback already")
        self._declaration.has_fallback = True
        self._handlers.fallback = handler
        return handler

    def memory(self, snapshot: Callable[[], bytes], restore: Callable[[bytes], object]) -> None:
        """Declares that the process keeps the state itself, behind mutexes and without other containers.

        Equal states must give equal snapshots. `restore` replaces the whole state. The application is then
        not atomic, and the host refuses one that says `atomic=True`.
        """
        self._check_not_started()
        _check_synchronous(snapshot)
        _check_synchronous(restore)
        if self._declaration.own_memory:
            raise ValueError(f"application {self._declaration.name} has a memory already")
        self._declaration.own_memory = True
        self._declaration.atomic = bool(self._atomic)
        self._handlers.memory = Memory(snapshot=snapshot, restore=restore)

    def drop(self, migration: str, container: str) -> None:
        """Declares a migration that removes a container. No release can go back across it.

        Each migration runs once, when the first release that has its name begins. Declare the oldest first.
        """
        self._migrate(pb.Migration(name=migration, drop=container))

    def rename(self, migration: str, container: str, *, to: str) -> None:
        """Declares a migration that gives a container another name."""
        self._migrate(pb.Migration(name=migration, rename=pb.Rename(to=to, **{"from": container})))

    def convert(
        self, migration: str, container: str, forward: Converter, *, reverse: Converter | None = None
    ) -> None:
        """Declares a migration that replaces each value of a table, or the value of a cell.

        `forward(ctx, key, value)` returns the new value. Its annotations give the old and the new type, which
        are `bytes` for a table of bytes. If the new type is optional, None removes the value. A release can
        go back only with `reverse`.
        """
        conversions = {}
        for is_reverse, function in ((False, forward), (True, reverse)):
            if function is not None:
                _check_synchronous(function)
                conversions[is_reverse] = Conversion(migration, function, _scope_of_caller())
        if len({each.is_json for each in conversions.values()}) > 1:
            raise TypeError(f"migration `{migration}`: both directions must convert bytes, or neither")
        change = pb.Convert(container=container, json=conversions[False].is_json, has_reverse=bool(reverse))
        index = self._migrate(pb.Migration(name=migration, convert=change))
        self._handlers.conversions |= {(index, is_reverse): each for is_reverse, each in conversions.items()}

    def run(self) -> None:
        """Serves the replica that started this process. Returns when it ends, or on SIGTERM or SIGINT.

        Open commands are abandoned then, and the process should end. Without a replica, exits with code 2.
        """
        self._check_not_started()
        self._has_started = True
        commands = self._handlers.commands
        for command in commands:
            command.resolve()
        declare_types(commands, self._event_types, self._declaration)
        self._declaration.commands.extend(command.declared for command in commands)
        self._declaration.reads_samples |= any(command.arguments for command in commands)
        serve(self._declaration, self._handlers)

    def _codec(
        self, place: str, value_type: object, *, exact_numbers: bool, keeps_fields: bool = True
    ) -> Codec[Any]:
        if value_type is None:
            return checked(json_codec(exact_numbers=exact_numbers), place)
        if exact_numbers:
            raise TypeError(f"{place} has a type, so write Decimal there in place of exact_numbers")
        self._declaration.reads_samples = True
        return typed_codec(value_type, place, keeps_fields=keeps_fields)

    def _migrate(self, migration: pb.Migration) -> int:
        self._check_not_started()
        self._declaration.migrations.append(migration)
        return len(self._declaration.migrations) - 1

    def _declare(self, container: pb.Container) -> int:
        self._check_not_started()
        self._declaration.containers.append(container)
        return len(self._declaration.containers) - 1

    def _editable(self) -> pb.Declaration:
        self._check_not_started()
        return self._declaration

    def _check_not_started(self) -> None:
        if self._has_started:
            raise RuntimeError(f"application {self._declaration.name} has started; `run` must come last")


def _scope_of_caller() -> Mapping[str, Any]:
    """An annotation in quotes may name a class that is local to the function that calls the SDK."""
    return sys._getframe(2).f_locals


def _check_synchronous(function: object) -> None:
    if inspect.iscoroutinefunction(function):
        raise TypeError(f"{function!r} is asynchronous; declare it with `def`, not `async def`")
