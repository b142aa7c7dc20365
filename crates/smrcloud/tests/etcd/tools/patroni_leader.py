"""Two of Patroni's etcd3 clients compete for the leader key of the store at HOST:PORT."""

import logging
import sys
import time

from patroni.dcs import AbstractDCS, get_dcs

TTL_S = 6
# Longer than the TTL and the safety margin of pbft together.
KEPT_S = 2 * TTL_S


def member(name: str, address: str) -> AbstractDCS:
    timing = {"ttl": TTL_S, "loop_wait": 1, "retry_timeout": 10}
    return get_dcs({"scope": "test", "name": name, "etcd3": {"host": address}, **timing})


def leader(dcs: AbstractDCS) -> str | None:
    """Patroni answers from a cache, which only its watch updates."""
    found = dcs.get_cluster().leader
    return found.name if found else None


def await_leader(dcs: AbstractDCS, name: str | None) -> None:
    deadline = time.monotonic() + 30
    while leader(dcs) != name:
        assert time.monotonic() < deadline, f"the leader is {leader(dcs)}, not {name}"
        dcs.watch(None, 0.1)


def main(address: str) -> None:
    first, second = member("first", address), member("second", address)
    assert first.attempt_to_acquire_leader(), "the first member did not get the free key"
    await_leader(first, "first")
    await_leader(second, "first")

    until = time.monotonic() + KEPT_S
    while time.monotonic() < until:
        assert first.update_leader(first.get_cluster(), None), "the leader could not renew its key"
        assert not second.attempt_to_acquire_leader(), "the second member took a key that was in use"
        first.watch(None, 0.5)

    await_leader(second, None)
    assert second.attempt_to_acquire_leader(), "the second member did not get the expired key"
    await_leader(first, "second")
    assert not first.update_leader(first.get_cluster(), None), "the previous leader renewed a lost key"


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    main(sys.argv[1])
