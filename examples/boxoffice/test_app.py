import sys
from datetime import timedelta

import pytest
from smrcloud import Refusal
from smrcloud.testing import Service


def test_a_hold_expires_unless_it_is_booked() -> None:
    with Service(sys.executable, "-m", "app") as office:
        office.command("create", {"show": "tosca", "size": 4})
        ann = office.command("hold", {"show": "tosca", "seats": [1]})
        bob = office.command("hold", {"show": "tosca", "seats": [2]})
        with pytest.raises(Refusal, match="seat 2 is not free"):
            office.command("hold", {"show": "tosca", "seats": [3, 2]})
        assert office.command("free", {"show": "tosca"}) == [3, 4]

        office.command("book", {"hold": ann["number"], "name": "Ann"})
        office.restore()  # continues from a checkpoint, in new processes
        office.pass_time(timedelta(minutes=11))
        assert office.command("free", {"show": "tosca"}) == [2, 3, 4]
        with pytest.raises(Refusal, match="expired"):
            office.command("book", {"hold": bob["number"], "name": "Bob"})
