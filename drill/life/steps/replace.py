"""Replaces a replica by a new one, which fetches the state."""

from random import Random

from ..project import NAME
from ..service import Service

ADMINISTERS = True


def run(service: Service, random: Random) -> None:
    replica = random.randrange(service.model.replicas)
    service.note(f"replica {replica}")
    service.administer("replace", NAME, str(replica))
