"""Takes a store for etcd's clients through a large deletion and a fault, and then moves it by a snapshot."""

import signal
from base64 import b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from random import Random
from typing import Any

from .. import replicas
from ..etcd import PASSWORD, Store, below, encoded
from ..model.facts import require
from ..model.health import verify_no_masked_fault
from ..project import NAME
from ..service import Service

# So many that the store writes their tombstones in several commands, after its reply.
_DELETED = [encoded(f"ward/old/{number:05}") for number in range(8192)]
_LEASED = encoded("ward/leased")
_LEASE, _TTL_S = "7", "3600"
_OPERATIONS_MAX = 128


def run(service: Service, random: Random) -> None:
    store = Store(service)
    _fill(store)
    kept = store.call("kv/range", key=_LEASED)["kvs"]
    watch = store.stream("watch", create_request=below("ward"))
    revision = int(next(watch)["header"]["revision"]) + 1
    deletions = [*((key, revision) for key in _DELETED), (_LEASED, revision + 1)]
    # The gateway closes a connection that is not read, and a fault may take long.
    watching = ThreadPoolExecutor().submit(_verify_deletions, watch, deletions)
    _delete_before_a_fault(service, store, random)
    _verify(store, kept, revision)
    store.log_in("root")
    snapshot = store.folder / "snapshot"
    snapshot.write_bytes(b"".join(b64decode(part["blob"]) for part in store.stream("maintenance/snapshot")))
    store.call("lease/revoke", ID=_LEASE)
    watching.result()
    status, logs = store.healthy_status(), store.command.attempt("logs", NAME, "--lines", "500").output
    verify_no_masked_fault(status, logs)
    store.erase()

    copy = Store(service)
    copy.command.run("import", NAME, "--from-snapshot", str(snapshot))
    copy.log_in("nurse")
    # An import takes one revision.
    _verify(copy, kept, revision + 1)
    copy.erase()


def _fill(store: Store) -> None:
    for name in ("root", "nurse"):
        store.call("auth/role/add", name=name)
        store.call("auth/user/add", name=name, password=PASSWORD)
        store.call("auth/user/grant", user=name, role=name)
    store.call("auth/role/grant", name="nurse", perm={"permType": "READWRITE", **below("ward")})
    store.call("auth/enable")
    store.log_in("nurse")
    store.call("lease/grant", ID=_LEASE, TTL=_TTL_S)
    store.call("kv/put", key=_LEASED, value=encoded("on duty"), lease=_LEASE)
    for first in range(0, len(_DELETED), _OPERATIONS_MAX):
        keys = _DELETED[first : first + _OPERATIONS_MAX]
        store.call("kv/txn", success=[{"request_put": {"key": key}} for key in keys])


def _delete_before_a_fault(service: Service, store: Store, random: Random) -> None:
    """Returns once the store answers again."""
    members = sorted(store.healthy_status()["replicas"], key=lambda replica: not replica["primary"])
    fault = random.choice(["kill the primary", "kill all", "replace", "restart"])
    service.note(fault)
    reply = store.call("kv/deleterange", **below("ward/old"))
    if fault == "replace":
        store.command.run("replace", NAME, str(random.randrange(len(members))))
    elif fault == "restart":
        store.command.run("down", NAME)
        store.command.run("up", NAME, "--detach")
    else:
        for member in members if fault == "kill all" else members[:1]:
            replicas.send(member["pid"], signal.SIGKILL)
    require(reply.get("deleted") == str(len(_DELETED)), f"the deletion gives {reply}")
    store.healthy_status()

    def problem() -> str | None:
        code = store.status_of("kv/range", key=_LEASED)
        return "the store does not answer" if code == HTTPStatus.SERVICE_UNAVAILABLE else None

    service.clients.wait(problem)


def _verify(store: Store, kept: list[Any], revision: int) -> None:
    found = store.call("kv/range", limit=2, **below("ward"))
    require(found.get("kvs") == kept, f"the store has {found}, and should have {kept}")
    require(int(found["header"]["revision"]) == revision, f"{found['header']} is not at revision {revision}")
    require(store.call("lease/keepalive", ID=_LEASE).get("TTL") == _TTL_S, "the lease is lost")
    code = store.status_of("kv/put", key=encoded("pharmacy"))
    require(code == HTTPStatus.FORBIDDEN, f"a put outside the user's role gives {code}")


def _verify_deletions(watch: Iterator[Any], expected: list[tuple[str, int]]) -> None:
    def events() -> Iterator[Any]:
        for response in watch:
            require(not response.get("canceled"), f"the watch ends with {response}")
            yield from response.get("events", [])

    received = events()
    for key, revision in expected:
        event, due = (
            next(received, None),
            {"type": "DELETE", "kv": {"key": key, "mod_revision": str(revision)}},
        )
        require(event == due, f"the watch gives {event} in place of {due}")
