"""Runs that share one thread, each in a greenlet. A change of threads costs more than most turns.

A handler that blocks would hold up all others there. So a verb has to earn its place with quick runs.
"""

import gc
import os
import threading
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ._generated import application_pb2 as pb

# A run is quick if each of its turns has taken less.
_QUICK_S = 0.001
# A verb needs this many more quick runs than others, at first and after it has blocked the shared thread.
_FIRST_RUNS = 64
_LATER_RUNS = 1024
# The collector does not list frozen objects. Some versions of Python freeze a few of their own.
_FROZEN = 1000


class Verbs:
    """Decides which verbs share the thread."""

    def __init__(self, is_harmless: Callable[[], bool]) -> None:
        self.sharing: set[int] = set()
        self._is_harmless = is_harmless
        self._is_barred = False
        self._lacking: defaultdict[int, int] = defaultdict(lambda: _FIRST_RUNS)

    def on_run(self, verb: int, longest_turn_s: float) -> None:
        """The run had a thread of its own."""
        if verb in self.sharing or self._is_barred:
            return
        self._lacking[verb] = min(_LATER_RUNS, self._lacking[verb] + (-1 if longest_turn_s < _QUICK_S else 1))
        if self._lacking[verb] == 0:
            self._is_barred = not self._is_harmless()
            self.sharing = set() if self._is_barred else {*self.sharing, verb}

    def on_blocked(self, verb: int) -> None:
        self.sharing.discard(verb)
        self._lacking[verb] = _LATER_RUNS


def may_share_thread() -> bool:
    """False if the program has a `threading.local`, which its runs would then share."""
    try:
        # The import only checks that the package loads.
        import greenlet  # noqa: F401
    except ImportError:
        return False
    kinds = (kind for kind in set(map(type, gc.get_objects())) if issubclass(kind, threading.local))
    has_locals = gc.get_freeze_count() > _FROZEN or any(
        not it.__module__.startswith("asyncio.") for it in kinds
    )
    return not has_locals and os.environ.get("SMRCLOUD_THREADS") != "1"


class Fibers:
    """Only the thread that has made it may `take` turns. `perform` returns the last message of a run."""

    def __init__(self, perform: Callable[[Callable[[int, bytes], pb.Turn], pb.Turn], bytes]) -> None:
        from greenlet import getcurrent, greenlet

        self.thread = threading.get_ident()
        self._stat = Path(f"/proc/self/task/{threading.get_native_id()}/stat")
        self._new = greenlet
        self._ask = getcurrent().switch
        self._perform = perform
        self._open: dict[int, tuple[Any, int]] = {}
        # A new greenlet costs more than most turns.
        self._idle: list[Any] = []
        # That of the last turn.
        self.verb = 0

    def take(self, turn: pb.Turn) -> tuple[int | None, bytes]:
        """Returns the run if it is still open, and its step."""
        known = self._open.pop(turn.run, None)
        fiber, self.verb = known or (self._fiber(), turn.start.command)
        open_run, step = fiber.switch(turn)
        if open_run is None:
            self._idle.append(fiber)
        else:
            self._open[open_run] = fiber, self.verb
        return open_run, step

    def is_runnable(self) -> bool:
        """Whether the thread has a core, or waits for one. See proc_pid_stat(5)."""
        try:
            return self._stat.read_bytes().rpartition(b") ")[2].startswith(b"R")
        except OSError:
            return False

    def _fiber(self) -> Any:
        return self._idle.pop() if self._idle else self._new(self._work)

    def _work(self, turn: pb.Turn) -> None:
        while True:
            turn = self._ask(None, self._perform(self._ask, turn))
