import pytest

from life.model.facts import Violation
from life.model.ward import Ward

WHOLE = {"bed": "2", "allergy": "nuts"}


@pytest.mark.parametrize(
    "stored", [{}, {"a": {"bed": "2"}}, {"a": WHOLE | {"bed": "1"}}, {"a": WHOLE, "b": {}}]
)
def test_a_moved_patient_must_have_the_new_bed_and_the_allergy(stored: dict[str, object]) -> None:
    ward = Ward().with_fields("a", bed="1", allergy="nuts").with_fields("a", bed="2")
    ward.verify({"a": WHOLE})
    with pytest.raises(Violation, match="is stored as"):
        ward.verify(stored)
