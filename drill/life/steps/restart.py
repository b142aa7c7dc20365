"""Stops the service, and starts it again."""

from random import Random

from .. import checks
from ..project import NAME
from ..service import Service

ADMINISTERS = True


def run(service: Service, random: Random) -> None:
    service.administer("down", NAME)
    checks.is_unavailable(service)
    service.command.run("up", NAME, "--detach")
