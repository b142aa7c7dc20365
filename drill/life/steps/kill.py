"""Kills the primary, a backup or all replicas. The supervisor has to bring them back."""

import os
import signal
from random import Random

from .. import checks
from ..model.health import Health
from ..service import Service


def run(service: Service, random: Random) -> None:
    replicas = checks.reports(service, Health.HEALTHY)["replicas"]
    primary, *backups = sorted(replicas, key=lambda replica: not replica["primary"])
    name, victims = random.choice(
        [("the primary", [primary]), ("a backup", backups[-1:]), ("all replicas", replicas)]
    )
    service.note(name)
    for victim in victims:
        os.kill(victim["pid"], signal.SIGKILL)
