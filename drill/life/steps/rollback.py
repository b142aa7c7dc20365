"""Returns to the previous release, which reverses migrations or runs them again."""

from random import Random

from ..model.facts import require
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
    if service.command.is_offered:
        _upgrade_fleet(service)


def _upgrade_fleet(service: Service) -> None:
    """The service has the offer's `smrcloud` already, and must not get its last upload back."""
    before = service.command.run("releases", NAME)
    results = [each["result"] for each in service.command.run("fleet", "upgrade")["services"]]
    require(results == ["current"], f"the upgrade of a current service reports {results}")
    require(service.command.run("releases", NAME) == before, "the upgrade has changed the releases")
