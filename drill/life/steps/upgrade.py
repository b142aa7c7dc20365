"""Continues with another build of `smrcloud`, which becomes the engine of all replicas."""

from random import Random

from ..model.facts import require
from ..service import Service

ADMINISTERS = True
IS_LOCAL = True


def run(service: Service, random: Random) -> None:
    before = _named_builds(service)
    service.command.use_other_build()
    service.apply()
    require(_named_builds(service) != before, "the log still names the program with the earlier `smrcloud`")


def _named_builds(service: Service) -> object:
    return service.status()[1]["programs"][-1]["builds"]
