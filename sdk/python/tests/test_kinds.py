"""Which applications declare that they are atomic."""

import pytest
from host import Host

from smrcloud import Application


@pytest.mark.parametrize(
    ("atomic", "has_memory", "expected"),
    [(None, False, True), (False, False, False), (None, True, False), (True, True, True)],
)
def test_an_application_is_atomic_unless_it_says_otherwise_or_has_a_memory(
    host: Host, *, atomic: bool | None, has_memory: bool, expected: bool
) -> None:
    app = Application("test", atomic=atomic)
    if has_memory:
        app.memory(bytes, len)
    host.serve(app)
    assert (host.declaration.atomic, host.declaration.version) == (expected, 6)
