"""Sets timers that cannot run yet, and observes them for the model."""

from random import Random

from .model.jobs import Jobs
from .project import NAME
from .service import Service


def plan(service: Service, random: Random, verb: str) -> Jobs:
    jobs = Jobs(f"job-{random.getrandbits(32):08x}/", random.randint(12, 18))
    service.note(f"{jobs.count} timers")
    service.clients.call_once("plan_jobs", f"{verb}/{verb}", jobs.prefix, str(jobs.count))
    return jobs


def settle(service: Service, jobs: Jobs, reason: str | None) -> int:
    """Waits until each job has run, or is held for `reason`. Returns the number of held ones."""
    held: dict[str, str | None] = {}

    def problem() -> str | None:
        nonlocal held
        listed = service.command.run("timers", NAME, "--prefix", jobs.prefix, "--limit", str(jobs.count))
        held = {timer["name"]: timer["reason"] for timer in listed["timers"]}
        return jobs.unsettled(held, service.clients.call_once("job_runs", jobs.prefix), reason)

    service.clients.wait(problem)
    return len(held)
