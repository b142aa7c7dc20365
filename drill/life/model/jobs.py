"""Timers that cannot run at their time. Each runs once in the end, unless the administrator cancels it."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from .facts import require


@dataclass
class Jobs:
    prefix: str
    count: int
    cancelled: set[str] = field(default_factory=set)

    def names(self) -> list[str]:
        return [f"{self.prefix}{number}" for number in range(self.count)]

    def unsettled(
        self, held: Mapping[str, str | None], runs: Mapping[str, int], reason: str | None
    ) -> str | None:
        """Names a job that has neither run nor is held for `reason`.

        `held` has the reason of each listed timer. `runs` was read after it.
        """
        for name in self.names():
            ran = runs.get(name, 0)
            require(ran <= 1, f"timer {name} ran {ran} times")
            if name in self.cancelled:
                require(not ran and name not in held, f"the cancelled timer {name} ran, or is still listed")
            else:
                require(ran or name in held, f"timer {name} is lost")
        left = (name for name, found in held.items() if name in runs or not reason or found != reason)
        return next((f"timer {name} is listed with the reason: {held[name]}" for name in left), None)
