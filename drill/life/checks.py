"""Collects the observations that the model judges."""

from datetime import timedelta
from random import Random
from typing import Any

from .clients import read_audit
from .model.facts import Audit, require
from .model.health import Health, verify_no_masked_fault
from .model.readers import verify_stream
from .model.records import verify_index
from .project import NAME
from .service import Service

_COUNTED_READS = 12


def after_step(service: Service, random: Random) -> None:
    status = serves(service, Health.HEALTHY)
    model = service.model
    found, expected = (status["group"]["protocol"], status["group"]["n"]), (model.protocol, model.replicas)
    require(found == expected, f"protocol and replicas are {found}; the model has {expected}")
    require("primary_move" not in status, "the primary has moved toward the load on one machine")
    _checkpoint_forms(service, status["replicas"])
    service.clients.repeat_writes(random)
    service.clients.wait(service.visitors.lack_refusal)
    audit, timers = verified_audit(service)
    _events_arrive(service, audit)
    _timers_fire(service, {name for name, due_ms in timers.items() if due_ms <= audit.now_ms})
    _patients_are_whole(service)
    verify_index(**service.clients.read("index_and_scan"))
    _reads_take_no_slots(service)
    _service_key_signs(service)
    verify_no_masked_fault(service.status()[1], service.logs(), model.culprits)


def serves(service: Service, health: Health) -> Any:
    """Clients get replies, and `status` agrees. Returns its report."""
    service.clients.wait_until_served()
    return reports(service, health)


def is_unavailable(service: Service) -> None:
    """Clients get no reply, and `status` agrees."""
    require(not service.clients.is_served(timedelta(seconds=1)), "the service answers without a quorum")
    reports(service, Health.UNAVAILABLE)


def reports(service: Service, health: Health) -> Any:
    """Returns the first report of `status` that shows this health."""
    status: Any = None

    def problem() -> str | None:
        nonlocal status
        code, status = service.status()
        found = health.disagrees(code)
        return found and f"{found}: {status['group']['summary']}"

    service.clients.wait(problem)
    return status


def last_slot(service: Service) -> int:
    return max(int(replica["slot"]) for replica in reports(service, Health.HEALTHY)["replicas"])


def _checkpoint_forms(service: Service, replicas: list[Any]) -> None:
    slot = max(replica["slot"] for replica in replicas)

    def problem() -> str | None:
        if service.command.is_offered:
            # There the next regular checkpoint is minutes away, and a listing asks for one.
            service.command.run("timers", NAME, "--limit", "0")
        late = next((each for each in service.status()[1]["replicas"] if stable_slot(each) <= slot), None)
        return None if late is None else f"replica {late['id']} shows no stable checkpoint after slot {slot}"

    service.clients.wait(problem)


def stable_slot(replica: Any) -> int:
    return replica["checkpoint_slot"] or 0


def verified_audit(service: Service) -> tuple[Audit, dict[str, int]]:
    model = service.model
    seen = model.history.seen
    audit = read_audit(service.clients.read)
    require(audit.version == model.version, f"{audit.version} answers; the model has {model.version}")
    model.audited[audit.now_ms] = len(model.releases)
    with service.clients.lock:
        return audit, model.history.verify(audit, seen_before=seen)


def _reads_take_no_slots(service: Service) -> None:
    """In the log, each read would take a slot, and its confirmation another. Timers and workers take some."""

    def problem() -> str | None:
        before = last_slot(service)
        for _ in range(_COUNTED_READS):
            service.clients.read("tail")
        slots = last_slot(service) - before
        service.command.log(f"# {_COUNTED_READS} reads took {slots} slots")
        return None if slots < _COUNTED_READS else f"{_COUNTED_READS} reads take {slots} slots"

    # After a change from Byzantine to crash faults, replies stay signed, and reads need the log for that.
    if service.model.is_byzantine or "channel" in service.command.run("descriptor", NAME)["proofs"]:
        with service.clients.without_writes():
            service.clients.wait(problem)


def _service_key_signs(service: Service) -> None:
    """The gateways check reply keys, so the replicas use their shares only for a caller like this one."""
    if service.model.is_byzantine:
        service.command.run(
            "call", NAME, "tail", "--proof", "proof.json", "--timeout", "180", *service.as_client
        )


def _patients_are_whole(service: Service) -> None:
    """Reads the stored rows, since the running type may hide a field."""
    if service.model.ward.patients:
        rows = service.command.run("inspect", NAME, "patients", "--limit", "1000")["entries"]["items"]
        service.model.ward.verify({row["key"]["text"]: row["value"]["json"] for row in rows})


def _events_arrive(service: Service, audit: Audit) -> None:
    stream = service.clients.read_stream(len(audit.journal))
    verify_stream(stream, audit.journal)

    def problem() -> str | None:
        with service.clients.lock:
            return service.model.subscriber.lacks(stream) or service.model.consumer.lacks(stream)

    service.clients.wait(problem)


def _timers_fire(service: Service, due: set[str]) -> None:
    def problem() -> str | None:
        left = due and due.intersection(verified_audit(service)[1])
        return f"the due timer {min(left)} has not fired" if left else None

    service.clients.wait(problem)
