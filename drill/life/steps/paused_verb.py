"""Two verbs are paused, also across a kill. Calls are refused, and timers run once after `resume`."""

from random import Random

from .. import checks, jobs
from ..model.facts import require
from ..model.health import Health
from ..project import NAME
from ..service import Service
from . import kill


def run(service: Service, random: Random) -> None:
    for verb in ("attempt", "permit_jobs"):
        service.command.run("pause", NAME, verb)
    planned = jobs.plan(service, random, "attempt")
    checks.serves(service, Health.DEGRADED)
    kill.run(service, random, Health.DEGRADED)
    service.clients.wait_until_served()
    waiting = jobs.settle(service, planned, "its verb is paused")
    require(waiting == planned.count, f"{waiting} of {planned.count} paused timers wait")
    call = service.command.attempt(
        "call", NAME, "permit_jobs", planned.prefix, "--timeout", "180", *service.as_client
    )
    require("try_later" in call.output + call.errors, f"the call of a paused verb ended with {call}")
    service.command.run("resume", NAME, "permit_jobs")
    service.clients.call_once("permit_jobs", planned.prefix)
    service.command.run("resume", NAME, "attempt")
    jobs.settle(service, planned, None)
