"""The declaration of an application: its containers and commands."""

import inspect
from collections.abc import Callable
from typing import Any, TypeVar

from ._codec import BYTES, json_codec, without_none
from ._containers import Cell, Counter, Mutex, Table
from ._context import Context
from ._generated import application_pb2 as pb
from ._handlers import Handlers, Memory, Reply
from ._process import serve

_PROTOCOL_VERSION = 1
# A host that would ignore `atomic` refuses this version.
_ATOMIC_PROTOCOL_VERSION = 2

T = TypeVar("T")
Handler = TypeVar("Handler", bound=Callable[..., Reply])
Fallback = TypeVar("Fallback", bound=Callable[[Context, bytes], Reply])


class Application:
    """A replicated service. Declare its containers and commands, alike at each start, and call `run`.

    With `atomic`, each command is a transaction. Reads and writes lock their keys until the command ends, and
    a refusal or an exception has no effect. A handler may be unwound and started again, so it must change
    nothing but containers.
    """

    def __init__(self, name: str, *, atomic: bool = False) -> None:
        version = _ATOMIC_PROTOCOL_VERSION if atomic else _PROTOCOL_VERSION
        self._declaration = pb.Declaration(version=version, name=name, atomic=atomic)
        self._handlers = Handlers()
        self._has_started = False

    def table(self, name: str, *, exact_numbers: bool = False) -> Table[Any]:
        """A table of JSON values. An annotation types them: `slots: Table[Slot] = app.table("slots")`.

        With `exact_numbers`, values may contain `Decimal`, and each fraction is read as one.
        """
        index = self._declare(pb.Container(name=name, kind=pb.Container.TABLE, json=True))
        return Table(index, without_none(json_codec(exact_numbers=exact_numbers)))

    def bytes_table(self, name: str) -> Table[bytes]:
        """A table whose values are stored as they are."""
        return Table(self._declare(pb.Container(name=name, kind=pb.Container.TABLE)), BYTES)

    def cell(self, name: str, first: T, *, exact_numbers: bool = False) -> Cell[T]:
        """One JSON value, which is `first` until a command sets it. `exact_numbers` is as for `table`."""
        index = self._declare(pb.Container(name=name, kind=pb.Container.CELL, json=True))
        return Cell(index, json_codec(exact_numbers=exact_numbers), first)

    def counter(self, name: str) -> Counter:
        """A number that commands change without a lock."""
        return Counter(self._declare(pb.Container(name=name, kind=pb.Container.COUNTER)), name)

    def mutex(self, name: str) -> Mutex:
        """A lock that all replicas grant in the same order."""
        return Mutex(self._declare(pb.Container(name=name, kind=pb.Container.MUTEX)))

    def command(
        self, usage: str, *, reads_only: bool = False, frees_space: bool = False
    ) -> Callable[[Handler], Handler]:
        """Decorates the handler of a command: `book SLOT PATIENT`, `list [DOCTOR]`, `tag SLOT WORD...`.

        The handler gets the context, and a `str` for each word after the verb. It returns text, bytes, or
        None for `ok`. With `reads_only`, clients that may only read may give the command. With
        `frees_space`, it still runs while the state exceeds the setting `state_bytes_max`.
        """
        command = pb.Command(usage=usage, reads_only=reads_only, frees_space=frees_space)

        def declare(handler: Handler) -> Handler:
            self._check_not_started()
            _check_synchronous(handler)
            self._declaration.commands.append(command)
            self._handlers.commands.append(handler)
            return handler

        return declare

    def fallback(self, handler: Fallback) -> Fallback:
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

        Equal states must give equal snapshots. `restore` replaces the whole state. The host refuses an
        atomic application with a memory.
        """
        self._check_not_started()
        _check_synchronous(snapshot)
        _check_synchronous(restore)
        if self._declaration.own_memory:
            raise ValueError(f"application {self._declaration.name} has a memory already")
        self._declaration.own_memory = True
        self._handlers.memory = Memory(snapshot=snapshot, restore=restore)

    def run(self) -> None:
        """Serves the replica that started this process. Returns when it ends, or on SIGTERM or SIGINT.

        Open commands are abandoned then, and the process should end. Without a replica, exits with code 2.
        """
        self._check_not_started()
        self._has_started = True
        serve(self._declaration, self._handlers)

    def _declare(self, container: pb.Container) -> int:
        self._check_not_started()
        self._declaration.containers.append(container)
        return len(self._declaration.containers) - 1

    def _check_not_started(self) -> None:
        if self._has_started:
            raise RuntimeError(f"application {self._declaration.name} has started; `run` must come last")


def _check_synchronous(function: object) -> None:
    if inspect.iscoroutinefunction(function):
        raise TypeError(f"{function!r} is asynchronous; declare it with `def`, not `async def`")
