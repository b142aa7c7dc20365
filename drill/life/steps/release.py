"""Releases another build with the same migrations."""

from random import Random

from ..service import Service

ADMINISTERS = True


def run(service: Service, random: Random) -> None:
    service.model.release(new_migrations=0)
    service.note(str(service.model.version))
    service.apply()
