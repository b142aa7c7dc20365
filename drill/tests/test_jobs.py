import pytest

from life.model.facts import Violation
from life.model.jobs import Jobs

JOBS = Jobs("j", 3, cancelled={"j2"})


def test_jobs_are_settled_when_each_has_run_or_is_held_for_the_reason() -> None:
    assert JOBS.unsettled({"j1": "full"}, {"j0": 1}, "full") is None
    assert JOBS.unsettled({}, {"j0": 1, "j1": 1}, None) is None
    assert JOBS.unsettled({"j1": None}, {"j0": 1}, "full")
    assert JOBS.unsettled({"j1": None}, {"j0": 1}, None)
    assert JOBS.unsettled({"j1": "full"}, {"j0": 1, "j1": 1}, "full")


@pytest.mark.parametrize(
    ("runs", "words"), [({}, "is lost"), ({"j0": 2}, "ran 2 times"), ({"j0": 1, "j2": 1}, "cancelled")]
)
def test_a_lost_repeated_or_cancelled_run_is_a_violation(runs: dict[str, int], words: str) -> None:
    with pytest.raises(Violation, match=words):
        JOBS.unsettled({"j1": "full"}, runs, "full")
