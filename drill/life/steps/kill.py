"""Kills the primary, a backup or all replicas. The supervisor has to bring them back."""

import signal
from random import Random

from .. import replicas
from ..model.health import Health
from ..service import Service


def run(service: Service, random: Random, health: Health = Health.HEALTHY) -> None:
    pids = replicas.pids(service, health)
    name, victims = random.choice([("the primary", pids[:1]), ("a backup", pids[-1:]), ("all", pids)])
    service.note(name)
    for pid in victims:
        replicas.send(pid, signal.SIGKILL)
