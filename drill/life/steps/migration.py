"""Releases a build with one or two further migrations."""

from random import Random

from ..service import Service

ADMINISTERS = True


def run(service: Service, random: Random) -> None:
    service.model.release(new_migrations=random.randint(1, 2))
    service.note(str(service.model.version))
    service.apply()
