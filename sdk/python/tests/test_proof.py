import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from smrcloud import InvalidProof, Refusal, verify

CASES = json.loads((Path(__file__).parents[2] / "conformance/proofs.json").read_bytes())
VALID = next(case for case in CASES if case["reply"] is not None)


def verdict(case: dict[str, Any]) -> dict[str, object]:
    try:
        return {"reply": verify(case["proof"], case["service"], bytes.fromhex(case["service_key"])).hex()}
    except Refusal as refusal:
        code = {"refusal_code": refusal.code} if refusal.code else {}
        return {"reply": f"error: {refusal}".encode().hex(), "refused": True, **code}
    except InvalidProof:
        return {"reply": None}


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_a_proof_of_the_kit_gets_its_verdict(case: dict[str, Any]) -> None:
    assert verdict(case) == {key: case[key] for key in case.keys() & {"reply", "refused", "refusal_code"}}


@pytest.mark.parametrize("field", sorted(VALID["proof"].keys() - {"service", "service_key"}))
def test_a_field_of_the_wrong_form_is_refused(field: str) -> None:
    for wrong in (None, True, -1, 1 << 64, 1.0, "é", "0", [0]):
        assert verdict({**VALID, "proof": {**VALID["proof"], field: wrong}}) == {"reply": None}


def test_the_library_leaves_the_recursion_limit_alone() -> None:
    arguments = VALID["proof"], VALID["service"], VALID["service_key"]
    code = f"import sys, smrcloud; smrcloud.verify{arguments}"
    output = subprocess.check_output([sys.executable, "-c", f"{code}; print(sys.getrecursionlimit())"])
    assert int(output) == 1000


def test_without_the_library_it_names_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "py_ecc.bls", None)
    with pytest.raises(ImportError, match=r"\[verify\]"):
        verdict(VALID)
