"""Decides how many turns may be in progress at once.

One is fastest while turns are short. Handlers that sleep, or run native code, need as many as there are.
Handlers that compute in Python get only a few: they slow each other down, and the host replaces a process
that is silent for seconds.
"""

import math
from typing import NamedTuple

_FEW = 4
# After a handler has blocked, further ones are expected for this long.
_EXPECTED_S = 0.25

# The watcher's polling intervals: with overlapping turns, with one turn, and in a program that is not atomic.
_PAUSE_OVERLAPPING_S = 0.0005
_PAUSE_S = 0.005
_PAUSE_SERIAL_S = 0.1


class Look(NamedTuple):
    now_s: float
    # Whether the handlers had released the interpreter.
    is_blocked: bool
    # The turns in progress, if none has finished since the last look, and others wait. Otherwise 0.
    stalled: int


class Window:
    def __init__(self, *, may_overlap: bool) -> None:
        self.turns = 1
        self.may_overlap = may_overlap
        self._blocked_s = -math.inf

    @property
    def pause_s(self) -> float:
        if not self.may_overlap:
            return _PAUSE_SERIAL_S
        return _PAUSE_S if self.turns == 1 else _PAUSE_OVERLAPPING_S

    def on_slow_handler(self, look: Look) -> None:
        if self.may_overlap and look.is_blocked:
            self.turns, self._blocked_s = max(_FEW, self.turns, 2 * look.stalled), look.now_s
        elif self.may_overlap:
            self.turns = _FEW

    def on_rest(self, now_s: float) -> None:
        """No turn is in progress."""
        self.turns = _FEW if now_s - self._blocked_s < _EXPECTED_S else 1
