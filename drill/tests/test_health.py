import pytest

from life.model.facts import Violation
from life.model.health import Health


def test_a_worse_report_is_awaited_to_pass() -> None:
    assert Health.HEALTHY.disagrees(11)
    assert Health.DEGRADED.disagrees(13)
    assert not Health.HEALTHY.disagrees(0)


@pytest.mark.parametrize(
    ("health", "code"),
    [(Health.DEGRADED, 0), (Health.UNAVAILABLE, 11), (Health.HEALTHY, 14), (Health.HEALTHY, 1)],
)
def test_a_better_report_or_a_split_is_a_violation(health: Health, code: int) -> None:
    with pytest.raises(Violation):
        health.disagrees(code)
