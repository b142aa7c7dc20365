import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from host import Host

from smrcloud import Allow, Application, Refusal
from smrcloud.client import Client
from smrcloud.testing import Service


@dataclass
class Sale:
    seat: str


@pytest.mark.parametrize("allow", ["user", "clerk", "", [], [""], [1], True, False])
def test_a_wrong_allow_is_refused_with_its_place(app: Application, allow: Any) -> None:
    with pytest.raises(ValueError, match='command `sell`: allow must be "anyone"'):
        app.command("sell", allow=allow)(lambda ctx: None)
    with pytest.raises(ValueError, match='stream `sales`: allow must be "anyone"'):
        app.stream("sales", allow=allow)


@pytest.mark.parametrize(("command", "stream"), [(None, None), ("users", None), (None, ["a"])])
def test_only_a_stream_with_allow_declares_the_schema_of_its_events(
    app: Application, host: Host, command: Allow | None, stream: Allow | None
) -> None:
    app.command("sell", allow=command)(lambda ctx: None)
    app.stream("sales", Sale, allow=stream)
    host.serve(app)
    fields = [json.loads(schema)["required"] for schema in host.declaration.schemas.values()]
    assert fields == ([["seat"]] if stream else [])


def test_a_test_acts_as_a_user_and_as_an_anonymous_visitor() -> None:
    with Service(sys.executable, Path(__file__).parents[1] / "tools/stub.py", "users") as stub:
        ann = stub.as_user("Ann Lee", roles=["clerk"], claims={"email": "ann@example.org"})
        assert stub.command("staff") == "[clerk] ann@example.org"
        assert stub.call("id") == f"{ann.hex()} {ann.hex()}"
        stub.as_user("bob")
        with pytest.raises(Refusal, match="no role"):
            stub.command("staff")
        assert stub.as_anonymous() != stub.as_anonymous(1)
        with pytest.raises(Refusal, match="signed in"):
            stub.command("member")
        with pytest.raises(TypeError, match="roles are a list"):
            stub.as_user("bob", roles="clerk")


def test_a_token_is_never_shown_and_leaves_the_machine_only_over_https() -> None:
    for url in ["https://shop.example", "http://localhost:1", "http://127.0.0.2", "http://[::1]:1"]:
        assert "s3cret" not in repr(vars(Client(url, token=" s3cret\n")))
    for token in ["", "Bearer s3cret", "s3cret\nmore"]:
        with pytest.raises(ValueError, match="malformed") as refusal:
            Client("https://shop.example", token=token)
        assert "s3cret" not in repr(refusal.value)
    for url in ["http://shop.example", "http://127.0.0.1.example"]:
        with pytest.raises(ValueError, match="unencrypted"):
            Client(url, token="s3cret")
