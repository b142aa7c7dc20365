"""Freezes one replica, which the service survives, and perhaps a second one, which stops it."""

from random import Random

from .. import checks, replicas
from ..model.health import Health
from ..service import Service


def run(service: Service, random: Random) -> None:
    primary, backup, *_, second = replicas.pids(service)
    name, first = random.choice([("the primary", primary), ("a backup", backup)])
    service.note(name)
    with replicas.frozen(service, first):
        checks.serves(service, Health.DEGRADED)
        if random.random() < 0.5:
            service.note("then a second replica")
            with replicas.frozen(service, second):
                checks.is_unavailable(service)
