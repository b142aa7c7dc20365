"""Compares the exit code of `status --check` with the service that clients see."""

from enum import Enum

from .facts import require

_HEALTHY, _FORMING, _DEGRADED, _STALLED, _STOPPED = 0, 10, 11, 12, 13


class Health(Enum):
    """The true state of the service, with the codes that describe it."""

    HEALTHY = (_HEALTHY,)
    DEGRADED = (_DEGRADED,)
    UNAVAILABLE = (_STALLED, _STOPPED)

    def disagrees(self, code: int) -> str | None:
        """A worse report may pass, since a busy replica looks like a silent one. A better one never does."""
        if code in self.value:
            return None
        problem = f"`status --check` exits with {code} while the service is {self.name.lower()}"
        is_worse = self is not Health.UNAVAILABLE and code in (_FORMING, _DEGRADED, _STALLED, _STOPPED)
        require(is_worse, problem)
        return problem
