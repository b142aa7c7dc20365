from collections.abc import Iterator

import pytest
from host import RULES, Host

from smrcloud import Application


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    host = Host()
    monkeypatch.setenv("SMRCLOUD_RULES", RULES)
    monkeypatch.setenv("SMRCLOUD_HOST", host.address)
    yield host
    host.stop()


@pytest.fixture
def app() -> Application:
    return Application("test", atomic=False)
