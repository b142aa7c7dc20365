"""Kills the administering command of another step, and repeats that command as the manual says."""

from random import Random

from .. import checks
from ..service import Service
from . import kinds, load


def run(service: Service, random: Random) -> None:
    possible = kinds(is_offered=service.command.is_offered)
    ready = [kind for kind in possible if load(kind).administers and not load(kind).needs(service.model)]
    kind = random.choice(ready)
    service.note(kind)
    service.kill_share = random.uniform(0.1, 0.9)
    load(kind).run(service, random)
    while service.kill_share is not None:
        service.note("finished before the kill")
        service.kill_share *= 0.7
        checks.after_step(service, random)
        load(kind).run(service, random)
