"""The promises of indexes, and of a restore to a point in time."""

from collections.abc import Mapping, Sequence
from typing import Any

from .facts import Audit, Version, require
from .history import History, Prefix


def verify_index(fields: Sequence[str], indexed: Sequence[Any], scanned: Mapping[str, Any]) -> None:
    """`indexed` is a range over the first field, so it lacks its nulls. Other nulls come first."""

    def place(key: str) -> tuple[list[tuple[bool, Any]], str]:
        return [(scanned[key][name] is not None, scanned[key][name]) for name in fields], key

    keys = sorted((key for key in scanned if fields and scanned[key][fields[0]] is not None), key=place)
    expected = [[key, scanned[key]] for key in keys]
    require(indexed == expected, f"the index by {fields} has {indexed}; a scan has {expected}")


def verify_point(history: History, time_ms: int, versions: Sequence[Version], copy: Audit) -> None:
    """The copy has the commands up to `time_ms`, and after them only its own timers."""
    assert history.journal[-1].time_ms > time_ms, "an audit follows the point"
    require(copy.version in versions, f"{copy.version} answers; at that time the model has {versions}")
    length = sum(entry.time_ms <= time_ms for entry in history.journal)
    History().restored(Prefix(history, length)).verify(copy, seen_before=length)
    late = set(copy.journal[length:]).intersection(history.journal)
    require(not late, f"the restore to {time_ms} has the later commands {late}")
