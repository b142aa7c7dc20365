import sys

import pytest
from smrcloud import Refusal
from smrcloud.testing import Service


def test_the_last_item_is_taken_once() -> None:
    with Service(sys.executable, "-m", "app") as service:
        assert service.command("add", {"item": "pen", "count": 1}) == {"count": 1}
        service.restore()
        assert service.command("take", {"item": "pen", "count": 1}) == {"count": 0}
        with pytest.raises(Refusal, match="only 0 left"):
            service.command("take", {"item": "pen", "count": 1})
