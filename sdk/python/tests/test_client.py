import base64
import json
import socket
from collections.abc import Iterator
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from typing import Any

import pytest

from smrcloud import Refusal
from smrcloud.client import CallError, Client, Fault, NotRun, Rejected, Unknown

# A status and a body. None closes the connection.
Answer = tuple[int, object] | None


class Gateway(HTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Exchange)
        self.answers: list[Answer] = []
        self.requests: list[Any] = []
        self.keys: list[str] = []

    def answering(self, *answers: Answer) -> Client:
        self.answers += answers
        return Client(f"http://127.0.0.1:{self.server_port}/")


class Exchange(BaseHTTPRequestHandler):
    server: Gateway

    def do_POST(self) -> None:
        assert (self.path, self.headers["Content-Type"]) == ("/v1/call", "application/json")
        self.server.requests.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.server.keys.append(self.headers["Idempotency-Key"])
        if answer := self.server.answers.pop(0):
            self.send_response(answer[0])
            self.end_headers()
            self.wfile.write(json.dumps(answer[1]).encode())


@pytest.fixture
def gateway() -> Iterator[Gateway]:
    with Gateway() as gateway:
        Thread(target=gateway.serve_forever, kwargs={"poll_interval": 0.01}).start()
        yield gateway
        gateway.shutdown()


def reply(data: bytes, **more: object) -> Answer:
    return 200, {"reply_base64": base64.b64encode(data).decode(), "refused": False, **more}


def error(status: int, code: str) -> Answer:
    return status, {"code": code, "error": "the reason"}


def test_each_call_sends_its_command_with_a_new_key(gateway: Gateway) -> None:
    client = gateway.answering(reply(b"ok", later=1), reply(b"\xff"), reply(b"", proof={"slot": 2**64 - 1}))
    assert client.call("book", "mon 9", deadline=timedelta(minutes=1)) == "ok"
    assert client.call_raw(b"\x00") == b"\xff"
    assert client.call_with_proof("list") == {"slot": 2**64 - 1}
    assert gateway.requests == [
        {"words": ["book", "mon 9"], "deadline_ms": 60_000},
        {"command_base64": "AA==", "deadline_ms": 30_000},
        {"words": ["list"], "proof": True, "deadline_ms": 30_000},
    ]
    assert len(set(gateway.keys)) == 3


def test_a_refusal_is_raised_again(gateway: Gateway) -> None:
    with pytest.raises(Refusal, match=r"^no such slot$"):
        gateway.answering(reply(b"error: no such slot", refused=True)).call_raw(b"book")


def test_busy_is_repeated_with_the_same_key_and_the_remaining_time(gateway: Gateway) -> None:
    assert gateway.answering(error(503, "busy"), reply(b"ok")).call("book", idempotency_key="k") == "ok"
    assert gateway.keys == ["k", "k"]
    assert gateway.requests[1]["deadline_ms"] < 30_000


def test_busy_is_not_repeated_after_the_deadline(gateway: Gateway) -> None:
    with pytest.raises(NotRun, match=r"^the reason$"):
        gateway.answering(error(503, "busy")).call("book", deadline=timedelta(milliseconds=1))


@pytest.mark.parametrize(
    ("answer", "kind", "code"),
    [
        (error(403, "forbidden"), Rejected, "forbidden"),
        (error(422, "key_reused"), Rejected, "key_reused"),
        (error(500, "fault"), Fault, "fault"),
        (error(504, "expired"), NotRun, "expired"),
        (error(504, "unknown"), Unknown, "unknown"),
        (error(503, "later"), Unknown, "later"),
        ((502, "Bad Gateway"), Unknown, "unknown"),
        ((200, {}), Unknown, "unknown"),
        (None, Unknown, "unknown"),
    ],
)
def test_other_errors_are_typed_and_not_repeated(
    gateway: Gateway, answer: Answer, kind: type[CallError], code: str
) -> None:
    with pytest.raises(kind) as raised:
        gateway.answering(answer).call("book")
    assert raised.value.code == code
    assert gateway.keys == [raised.value.idempotency_key]


def test_a_command_did_not_run_if_the_gateway_is_unreachable() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(NotRun, match="cannot reach"):
            Client(f"http://127.0.0.1:{closed.getsockname()[1]}").call("list")


def test_an_address_without_a_scheme_is_refused() -> None:
    with pytest.raises(ValueError, match="not the URL of a gateway"):
        Client("127.0.0.1:8080")
