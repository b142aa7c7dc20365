import sys
from pathlib import Path

import pytest
from smrcloud import Refusal
from smrcloud.testing import Service


def test_users_buy_only_for_themselves_and_only_clerks_see_their_names() -> None:
    with Service(sys.executable, str(Path(__file__).with_name("office.py"))) as office:
        office.command("create", {"show": "tosca", "size": 4})
        office.as_user("ann", claims={"name": "Ann"})
        office.command("buy", {"show": "tosca", "seats": [1]})
        assert office.command("tickets") == [{"number": 1, "show": "tosca", "seats": [1]}]

        office.as_user("bob")
        assert office.command("tickets") == []
        with pytest.raises(Refusal, match="argument `name`"):
            office.command("buy", {"show": "tosca", "seats": [2], "name": "Ann"})
        with pytest.raises(Refusal, match="no declared command"):
            office.command("booking", {"number": 1})
        with pytest.raises(Refusal, match="no role"):
            office.command("guests", {"show": "tosca"})

        office.as_user("cleo", roles=["clerk"])
        assert "Ann" in str(office.command("guests", {"show": "tosca"}))
