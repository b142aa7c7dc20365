"""Rotates the administrator's key. No later restore may bring an earlier one back."""

from random import Random

from ..project import NAME
from ..service import Service

ADMINISTERS = True
IS_LOCAL = True


def run(service: Service, random: Random) -> None:
    service.model.retired_keys.add(service.administrator())
    with service.following_the_administrator():
        service.administer("administrator", "rekey", NAME)
