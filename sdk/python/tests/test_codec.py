from decimal import Decimal, localcontext

import pytest

from smrcloud._codec import json_codec

FLOATS = json_codec(exact_numbers=False)
EXACT = json_codec(exact_numbers=True)


@pytest.mark.parametrize("text", ["0.1", "0.30000000000000004", "0.0000001", "5e-324", "-1125899906842624.3"])
def test_a_fraction_that_a_float_can_hold_is_read_as_one(text: str) -> None:
    value = FLOATS.decode(text.encode())
    assert (type(value), value) == (float, float(text))


@pytest.mark.parametrize("text", ["98765432109876.54", "0.10000000000000001", "1e-400", "1e400"])
def test_another_fraction_needs_exact_numbers(text: str) -> None:
    with pytest.raises(ValueError, match="exact_numbers=True"):
        FLOATS.decode(text.encode())
    with pytest.raises(TypeError, match="exact_numbers=True"):
        FLOATS.encode([Decimal(text)])
    with localcontext() as context:
        context.prec = 3
        assert EXACT.decode(EXACT.encode({"a": [Decimal(text)]})) == {"a": [Decimal(text)]}


def test_exact_numbers_change_nothing_else_in_a_value() -> None:
    value: object = {"é\n": (1, 0.5, 2**70, None, True, {}), 7: [], None: "1.0"}
    assert EXACT.encode(value) == FLOATS.encode(value)
    assert [type(number) for number in EXACT.decode(b"[1,0.5]")] == [int, Decimal]


@pytest.mark.parametrize("number", [Decimal("NaN"), Decimal("-Infinity"), float("inf")])
def test_a_number_that_is_not_finite_is_refused(number: object) -> None:
    with pytest.raises(ValueError, match="JSON"):
        EXACT.encode([number])
