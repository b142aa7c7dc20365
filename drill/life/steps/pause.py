"""Freezes one replica, which the service survives, and perhaps a second one, which stops it."""

import os
import signal
from random import Random

from .. import checks
from ..model.health import Health
from ..service import Service


def run(service: Service, random: Random) -> None:
    replicas = checks.reports(service, Health.HEALTHY)["replicas"]
    primary, *backups = sorted(replicas, key=lambda replica: not replica["primary"])
    name, first = random.choice([("the primary", primary), ("a backup", backups[0])])
    service.note(name)
    os.kill(first["pid"], signal.SIGSTOP)
    checks.serves(service, Health.DEGRADED)
    if random.random() < 0.5:
        service.note("then a second replica")
        os.kill(backups[-1]["pid"], signal.SIGSTOP)
        checks.is_unavailable(service)
        os.kill(backups[-1]["pid"], signal.SIGCONT)
    os.kill(first["pid"], signal.SIGCONT)
