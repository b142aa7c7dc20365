"""Returns to the previous release, which reverses migrations or runs them again."""

from random import Random

from ..model.service import Model
from ..project import NAME
from ..service import Service

ADMINISTERS = True


def needs(model: Model) -> str | None:
    return "migration" if len(model.releases) < 2 else None


def run(service: Service, random: Random) -> None:
    releases = service.model.releases
    previous = len(releases) - 1
    releases.append(releases[-2])
    service.note(f"to {service.model.version}")
    service.administer("rollback", NAME, "--to", str(previous))
