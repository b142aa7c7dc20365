"""Timers fill a stream whose worker is down. The others wait, also across a kill, until it returns."""

import threading
from random import Random

from .. import checks, jobs
from ..model.facts import require
from ..model.health import Health
from ..service import Service
from . import kill


def run(service: Service, random: Random) -> None:
    planned = jobs.plan(service, random, "announce")
    require(jobs.settle(service, planned, "the stream `notices` is full"), "no timer waits for room")
    checks.serves(service, Health.DEGRADED)
    kill.run(service, random, Health.DEGRADED)
    service.clients.wait_until_served()
    missing, stop = set(planned.names()), threading.Event()
    service.clients.drain("notices", missing.discard, stop)
    service.clients.wait(lambda: f"the worker lacks {len(missing)} notices" if missing else None)
    jobs.settle(service, planned, None)
    stop.set()
