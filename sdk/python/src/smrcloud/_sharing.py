"""Decides which runs share one thread; see `_fibers`.

A handler that blocks would hold up all others there. So a verb has to earn its place with quick runs.
"""

import gc
import os
import sys
import threading
from collections import defaultdict
from collections.abc import Callable, Sequence
from importlib import import_module

# A run is quick if each of its turns has taken less.
_QUICK_S = 0.001
# A verb needs this many more quick runs than others, at first and after it has blocked the shared thread.
_FIRST_RUNS = 64
_LATER_RUNS = 1024
# These packages of the standard library keep only their own bookkeeping in a `threading.local`.
_HARMLESS_OWNERS = ("threading.", "asyncio.", "multiprocessing.")


class Verbs:
    """`find_obstacle` says why no verb may share the thread. `log` gets each reason for a loss once."""

    def __init__(
        self, names: Sequence[str], find_obstacle: Callable[[], str | None], log: Callable[[str], None]
    ) -> None:
        self.sharing: set[int] = set()
        self._names = names
        self._find_obstacle = find_obstacle
        self._log = log
        self._is_barred = False
        self._lacking: defaultdict[int, int] = defaultdict(lambda: _FIRST_RUNS)
        self._have_blocked: set[int] = set()

    def on_run(self, verb: int, longest_turn_s: float) -> None:
        """The run had a thread of its own."""
        if verb in self.sharing or self._is_barred:
            return
        self._lacking[verb] = min(_LATER_RUNS, self._lacking[verb] + (-1 if longest_turn_s < _QUICK_S else 1))
        if self._lacking[verb] > 0:
            return
        if obstacle := self._find_obstacle():
            self._is_barred, self.sharing = True, set()
            self._log(f"each command runs on a thread of its own, which is slower, because {obstacle}")
        else:
            self.sharing.add(verb)

    def on_blocked(self, verb: int) -> None:
        self.sharing.discard(verb)
        self._lacking[verb] = _LATER_RUNS
        if verb not in self._have_blocked:
            self._have_blocked.add(verb)
            self._log(
                f"`{self._names[verb]}` runs on threads of its own until it has proven quick again, "
                "because its handler blocked the shared thread"
            )


def find_obstacle(*, is_atomic: bool) -> str | None:
    """The reason why the runs of this process must not share a thread."""
    if not is_atomic:
        # Such a program may rely on a thread for each command.
        return "the application is not atomic"
    if os.environ.get("SMRCLOUD_THREADS") == "1":
        return "SMRCLOUD_THREADS is 1"
    try:
        import_module("greenlet")
    except ImportError as error:
        return f"the package greenlet does not load: {error}"
    if gc.get_freeze_count():
        return "`gc.freeze` hides whether the program has a `threading.local`"
    if names := [name for name in _thread_locals() if not name.startswith(_HARMLESS_OWNERS)]:
        return f"commands would share a `threading.local`: {', '.join(sorted(set(names)))}"
    return None


def log(line: str) -> None:
    sys.stderr.write(f"note: {line}\n")


def _thread_locals() -> list[str]:
    """Names each `threading.local` by the global or class variable that holds it, or else by its type."""
    # `isinstance` would run the code of proxies.
    found = [each for each in gc.get_objects() if issubclass(type(each), threading.local)]
    names = {id(each): f"{type(each).__module__}.{type(each).__qualname__}" for each in found}
    for holder in gc.get_referrers(*found):
        if type(holder) is dict and (module := holder.get("__name__") or holder.get("__module__")):
            names |= {
                id(each): f"{module}.{name}" for name, each in holder.copy().items() if id(each) in names
            }
    return list(names.values())
