import pytest

from life.model.facts import Audit, Entry, Version, Violation, Write
from life.model.history import History
from life.model.records import verify_index, verify_point
from life.model.service import Model

FIRST = Version(1, 0)
JOURNAL = [Entry("deposit", name, time_ms) for name, time_ms in [("a", 10), ("b", 20), ("c", 30)]]


def restore(length: int, version: Version = FIRST) -> None:
    history = History(writes={name: Write(name, "x", 1, 0) for name in "abc"}, journal=JOURNAL)
    verify_point(history, 20, [FIRST], Audit(version, JOURNAL[:length], {"x": length}, {}, 99))


def test_a_point_has_exactly_its_commands_and_its_version() -> None:
    restore(2)
    for length, version in [(1, FIRST), (3, FIRST), (2, Version(2, 0))]:
        with pytest.raises(Violation):
            restore(length, version)


def test_between_two_audits_each_of_their_releases_may_run() -> None:
    model = Model("paxos", [FIRST, Version(2, 0), Version(3, 0)], audited={10: 1, 20: 1, 30: 3, 40: 3})
    assert [len(model.versions_at(time_ms)) for time_ms in (15, 25, 35)] == [1, 3, 1]


def test_an_index_has_each_row_once_and_in_order() -> None:
    rows = {"a": {"n": 10}, "b": {"n": 9}}
    verify_index(["n"], [[key, rows[key]] for key in "ba"], rows)
    for keys in ("ab", "b", "baa"):
        with pytest.raises(Violation):
            verify_index(["n"], [[key, rows[key]] for key in keys], rows)


def test_an_index_has_the_rows_with_a_null_in_a_later_field() -> None:
    rows = {"a": {"m": 1, "n": 1}, "b": {"m": 1, "n": None}, "c": {"m": None, "n": 1}}
    verify_index(["m", "n"], [[key, rows[key]] for key in "ba"], rows)
    with pytest.raises(Violation):
        verify_index(["m", "n"], [["a", rows["a"]]], rows)
