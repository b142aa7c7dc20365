"""The processes of the replicas."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from . import checks
from .model.facts import Violation
from .model.health import Health
from .service import Service


def pids(service: Service, health: Health = Health.HEALTHY) -> list[int]:
    """Those of the service, once it has this health. The primary is first."""
    replicas = checks.reports(service, health)["replicas"]
    return [replica["pid"] for replica in sorted(replicas, key=lambda replica: not replica["primary"])]


def send(pid: int, number: signal.Signals) -> None:
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        raise Violation(f"the replica with process {pid} has exited unexpectedly") from None


@contextmanager
def frozen(service: Service, pid: int) -> Iterator[None]:
    send(pid, signal.SIGSTOP)
    # On a busy machine, the other threads still vote until one has had its turn to take the signal.
    status = Path(f"/proc/{pid}/status")
    service.clients.wait(lambda: None if "\nState:\tT" in status.read_text() else f"process {pid} still runs")
    yield
    send(pid, signal.SIGCONT)
