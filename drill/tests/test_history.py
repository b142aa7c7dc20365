import pytest

from life.model.facts import Audit, Entry, Receipt, Version, Violation, Write
from life.model.history import History

FIRST, SECOND = Write("first", "a", 5, 100), Write("second", "a", 2, 0)
ONE, TWO = Entry("deposit", "first", 10), Entry("deposit", "second", 20)
FIRED = Entry("remind", "first", 110)
BOTH = Audit(Version(1, 0), [ONE, TWO], {"a": 7}, {"first": 110}, 30)
ONLY_FIRST = BOTH._replace(journal=[ONE], balances={"a": 5})


@pytest.fixture
def history() -> History:
    history = History()
    history.acknowledge(history.send(FIRST), Receipt(1, 5))
    history.acknowledge(history.send(SECOND), Receipt(2, 7))
    return history


def without_second(history: History) -> History:
    history.verify(BOTH, seen_before=2)
    return history.restored(history.prefix(1, seen_before=1))


@pytest.mark.parametrize(
    ("audit", "unfired"),
    [
        (BOTH, {"first": 110}),
        (BOTH._replace(version=Version(2, 2), balances={"a": 28}), {"first": 110}),
        (BOTH._replace(timers={}, now_ms=110), {"first": 110}),
        (BOTH._replace(journal=[ONE, TWO, FIRED], timers={}, now_ms=110), {}),
    ],
)
def test_a_correct_state_gives_its_unfired_timers(history: History, audit: Audit, unfired: object) -> None:
    assert history.verify(audit, seen_before=history.seen) == unfired


@pytest.mark.parametrize(
    ("audit", "reason"),
    [
        (ONLY_FIRST, "1 of 2 acknowledged"),
        (ONLY_FIRST._replace(journal=[ONE, FIRED], timers={}), "write second is lost"),
        (BOTH._replace(journal=[ONE, TWO, TWO]), "ran twice"),
        (BOTH._replace(journal=[TWO, ONE]), "write first got"),
        (BOTH._replace(journal=[ONE, TWO, TWO._replace(name="third")]), "no client"),
        (BOTH._replace(version=Version(2, 1)), "balance of a is 7; the model has 14"),
        (BOTH._replace(version=Version(2, 1), balances={"a": 28}), "balance of a is 28"),
        (BOTH._replace(balances={}), "balance of a is None"),
        (BOTH._replace(balances={"a": 7, "b": 1}), "balance of b"),
        (BOTH._replace(timers={}), "timer first is lost"),
        (BOTH._replace(timers={"first": 111}), "due time"),
        (BOTH._replace(journal=[ONE, TWO, FIRED]), "due time"),
        (BOTH._replace(journal=[ONE, TWO, FIRED, FIRED]), "fired twice"),
        (BOTH._replace(journal=[ONE, TWO, FIRED._replace(time_ms=109)]), "1 ms early"),
    ],
)
def test_a_wrong_state_is_a_violation(history: History, audit: Audit, reason: str) -> None:
    with pytest.raises(Violation, match=reason):
        history.verify(audit, seen_before=history.seen)


def test_an_audit_may_lack_a_write_that_was_acknowledged_meanwhile(history: History) -> None:
    history.verify(ONLY_FIRST, seen_before=1)


def test_an_entry_never_changes(history: History) -> None:
    history.verify(BOTH, seen_before=2)
    with pytest.raises(Violation, match="entry 2 is"):
        history.verify(BOTH._replace(journal=[ONE, TWO._replace(time_ms=21)]), seen_before=2)


def test_a_repeat_gets_the_first_reply(history: History) -> None:
    history.acknowledge(history.send(FIRST), Receipt(1, 5))
    with pytest.raises(Violation, match="repeat of write first"):
        history.acknowledge(history.send(FIRST), Receipt(3, 12))


def test_a_backup_has_all_that_was_acknowledged_before(history: History) -> None:
    with pytest.raises(Violation, match="backup has 1 of 2"):
        history.prefix(1, seen_before=history.seen)


def test_a_restore_has_exactly_the_writes_of_its_backup(history: History) -> None:
    restored = without_second(history)
    with pytest.raises(Violation, match="0 of 1"):
        restored.verify(BOTH._replace(journal=[]), seen_before=restored.seen)
    with pytest.raises(Violation, match="no client of this history"):
        restored.verify(BOTH, seen_before=restored.seen)
    restored.verify(ONLY_FIRST, seen_before=restored.seen)


def test_a_later_restore_brings_back_an_abandoned_history(history: History) -> None:
    restored = without_second(history).restored(history.prefix(2, seen_before=2))
    assert restored.receipts == history.receipts
    restored.verify(BOTH, seen_before=restored.seen)


@pytest.mark.parametrize("audit", [ONLY_FIRST, BOTH])
def test_an_attempt_across_a_restore_belongs_to_either_history(history: History, audit: Audit) -> None:
    attempt = history.send(SECOND)
    restored = without_second(history)
    restored.acknowledge(attempt, Receipt(2, 7))
    restored.verify(audit, seen_before=restored.seen)


def test_an_attempt_after_a_restore_belongs_to_the_new_history(history: History) -> None:
    restored = without_second(history)
    restored.acknowledge(restored.send(SECOND), Receipt(2, 7))
    with pytest.raises(Violation, match="1 of 2 acknowledged"):
        restored.verify(ONLY_FIRST, seen_before=restored.seen)


@pytest.mark.parametrize(("counted", "stored"), [(3, 2), (1, 1)])
def test_a_torn_or_stale_read_is_a_violation(counted: int, stored: int) -> None:
    history = History()
    history.read(counted=2, stored=2, seen_before=0)
    with pytest.raises(Violation):
        history.read(counted=counted, stored=stored, seen_before=history.seen)
