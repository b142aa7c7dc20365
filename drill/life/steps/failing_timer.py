"""Timers raise an exception, and stay parked across a kill. One is cancelled, and the others are retried."""

from random import Random

from .. import checks, jobs
from ..model.facts import require
from ..model.health import Health
from ..project import NAME
from ..service import Service
from . import kill


def run(service: Service, random: Random) -> None:
    planned = jobs.plan(service, random, "attempt")
    parked = jobs.settle(service, planned, "it raised LookupError")
    require(parked == planned.count, f"{parked} of {planned.count} failing timers are parked")
    checks.serves(service, Health.DEGRADED)
    cancelled = random.choice(planned.names())
    service.command.run("timers", NAME, "cancel", "--name", cancelled)
    planned.cancelled.add(cancelled)
    kill.run(service, random, Health.DEGRADED)
    service.clients.call_once("permit_jobs", planned.prefix)
    selection = random.choice([["--verb", "attempt"], ["--prefix", planned.prefix], ["--parked"]])
    service.command.run("timers", NAME, "retry", *selection)
    jobs.settle(service, planned, None)
