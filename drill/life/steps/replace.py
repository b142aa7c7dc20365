"""Replaces a replica, and kills another one in the middle of that."""

import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

from .. import checks, replicas
from ..model.health import Health
from ..project import NAME
from ..service import Service

ADMINISTERS = True


def run(service: Service, random: Random) -> None:
    old, other = random.sample(checks.reports(service, Health.HEALTHY)["replicas"], 2)
    service.note(f"replica {old['id']}, and {other['id']} is killed")
    process = Path(f"/proc/{old['pid']}/exe")
    with ThreadPoolExecutor() as pool:
        replacing = pool.submit(service.administer, "replace", NAME, str(old["id"]))
        service.clients.wait(
            lambda: "the old one runs" if process.exists() and not replacing.done() else None
        )
        replicas.send(other["pid"], signal.SIGKILL)
        replacing.result()
