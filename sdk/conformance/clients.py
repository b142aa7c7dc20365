"""Checks a client against a scripted gateway: `clients.py [--receipts] CALLER...`. See README.md."""

import json
import socket
import subprocess
import sys
import time
from base64 import b64encode
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import pairwise
from threading import Thread, Timer
from urllib.parse import parse_qs, urlsplit

# Far more than all cases take on a slow machine.
TIMEOUT_S = 300

BODY_BYTES_MAX = 2 << 20
DEADLINE_MAX_MS = 3_600_000


@dataclass(frozen=True)
class Answer:
    # With 0, the gateway closes the connection without an answer.
    status: int
    body: str = ""
    retry_after: str | None = None
    # Whether the gateway answers and closes without reading the body.
    is_early: bool = False
    receipt: str | None = None
    # Bytes that it announces, but does not send.
    missing: int = 0


def failure(status: int, code: str, retry_after: str | None = None, *, is_early: bool = False) -> Answer:
    return Answer(status, json.dumps({"code": code, "error": "the reason"}), retry_after, is_early)


OK = Answer(200, '{"reply": "ok", "reply_base64": "b2s=", "refused": false}')
RESULT = Answer(200, '"ok"')
BUSY = failure(503, "busy")


def reply(text: str, **fields: object) -> Answer:
    return Answer(
        200, json.dumps({"reply": text, "reply_base64": b64encode(text.encode()).decode(), **fields})
    )


@dataclass(frozen=True)
class Case:
    name: str
    # One for each request that the client must send.
    answers: list[Answer]
    # `|` separates outcomes that are equally right.
    outcome: str
    # The least time between each two requests.
    pauses_s: tuple[float, ...] = ()
    deadline_ms: int = 60_000
    size: int = 1
    times: int = 1
    is_typed: bool = False
    # Whether the caller names the key.
    is_keyed: bool = False
    # The receipt that the first request must return.
    receipt: str | None = None
    # Only for a typed call.
    token: str | None = None


CASES = [
    Case("an answer ends the call", [OK], "ok"),
    Case("only `refused` makes a refusal", [reply("error: no", refused=False)], "error: no"),
    Case("a refusal has its reason", [reply("error: no", refused=True)], "refused: no"),
    Case(
        "a refusal has its code", [reply("error: no", refused=True, refusal_code="x.1")], "refused: no (x.1)"
    ),
    Case(
        "a typed refusal has its code, under any status",
        [Answer(429, '{"code": "refused", "error": "no", "refusal_code": "busy"}')],
        "refused: no (busy)",
        is_typed=True,
    ),
    Case("pauses after busy double", [BUSY, BUSY, BUSY, OK], "ok", (0.02, 0.04, 0.08)),
    Case("Retry-After is honoured", [failure(503, "busy", "1"), OK], "ok", (1,)),
    Case("Retry-After does not shorten a pause", [failure(503, "busy", "0"), OK], "ok", (0.02,)),
    *(
        Case(f"Retry-After: {text} is ignored", [failure(503, "busy", text), OK], "ok", (0.02,))
        for text in ["Fri, 31 Dec 2100 23:59:59 GMT", "-90", "1e9"]
    ),
    *(
        Case(f"Retry-After: {text} is beyond the deadline", [failure(503, "busy", text)], "busy")
        for text in ["60", "9" * 30]
    ),
    *(
        Case(f"{code} is not repeated", [failure(status, code, "0")], code)
        for status, code in [
            (400, "invalid"),
            (403, "forbidden"),
            (404, "not_found"),
            (413, "too_large"),
            (422, "key_reused"),
            (500, "fault"),
            (504, "expired"),
            (504, "unknown"),
        ]
    ),
    Case("a lost connection is not repeated", [Answer(0)], "unknown"),
    Case("a lost connection after busy is not repeated", [BUSY, Answer(0)], "unknown", (0.02,)),
    Case("the error page of a proxy is not repeated", [Answer(503, "<html>", "0")], "unknown"),
    Case("the gateway gets at most an hour", [OK], "ok", deadline_ms=2 * DEADLINE_MAX_MS),
    Case("a call within the limit is sent", [OK], "ok", size=BODY_BYTES_MAX - 100),
    Case("a call above the limit is not sent", [], "too_large", size=BODY_BYTES_MAX),
    Case("a call of 8 MB is not sent", [], "too_large", size=8_000_000),
    *(
        Case(f"an early refusal of {size} bytes is read", [early], "too_large", size=size, times=10)
        for early in [failure(413, "too_large", is_early=True)]
        for size in [300_000, 2_000_000]
    ),
    Case(
        "an early busy is repeated", [failure(503, "busy", is_early=True), OK], "ok", (0.02,), size=2_000_000
    ),
    Case(
        "an early close is reported",
        [Answer(0, is_early=True)],
        "unknown|busy",
        deadline_ms=3000,
        size=2_000_000,
    ),
    Case("a typed call gives its result", [RESULT], "ok", is_typed=True),
    Case("a typed call is repeated after busy", [BUSY, BUSY, RESULT], "ok", (0.02, 0.04), is_typed=True),
    Case("a typed call gets at most an hour", [RESULT], "ok", deadline_ms=2 * DEADLINE_MAX_MS, is_typed=True),
    Case("a typed call above the limit is not sent", [], "too_large", size=BODY_BYTES_MAX, is_typed=True),
    *(
        Case(f"a typed call is not repeated after {name}", [answer], outcome, is_typed=True)
        for name, answer, outcome in [
            ("a wrong argument", failure(400, "invalid"), "invalid"),
            ("an unknown verb", failure(404, "not_found"), "not_found"),
            ("a refusal", failure(409, "refused", "0"), "refused: the reason"),
            ("a fault", failure(500, "fault"), "fault"),
            ("a lost connection", Answer(0), "unknown"),
            ("a page that is not JSON", Answer(200, "<html>"), "unknown"),
        ]
    ),
    *(
        Case(name, answers, outcome, pauses_s, is_typed=True, token="a.B-c_9")
        for name, answers, outcome, pauses_s in [
            ("a limited call is repeated with the token", [failure(429, "busy"), RESULT], "ok", (0.02,)),
            ("a limit beyond the deadline is reported", [failure(429, "busy", "60")], "busy", ()),
            ("a wrong token is not repeated", [failure(401, "unauthorized", "0")], "unauthorized", ()),
            ("a missing role is not repeated", [failure(403, "forbidden", "0")], "forbidden", ()),
        ]
    ),
    Case("another client does not send that token", [RESULT], "ok", is_typed=True),
]

# A client need not return receipts.
RECEIPT_CASES = [
    Case("an answer may have a receipt", [replace(OK, receipt="a1")], "ok"),
    Case(
        "the next call returns a receipt",
        [replace(failure(409, "refused"), receipt="b2")],
        "refused: the reason",
        is_typed=True,
        receipt="a1",
    ),
    Case("a refusal is acknowledged", [replace(OK, receipt="c3")], "ok", is_keyed=True, receipt="b2"),
    Case("the caller's own key is not acknowledged", [replace(OK, receipt="d4", missing=1)], "unknown"),
    Case("an answer that was cut short is not acknowledged", [Answer(200, "<", receipt="e5")], "unknown"),
    Case("an unreadable answer is not acknowledged", [OK], "ok"),
]


@dataclass(frozen=True)
class Request:
    at_s: float
    key: str
    receipt: str | None
    path: str
    # Both are None if the body was not read.
    deadline_ms: int | None
    body: object
    authorization: str | None


class Gateway(HTTPServer):
    """Gives its answers in turn, and then repeats the last one."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Exchange)
        # As on a real network, a large body does not fit into the buffers.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        self.answers: list[Answer] = []
        self.requests: list[Request] = []

    def shutdown_request(self, request: socket.socket | tuple[bytes, socket.socket]) -> None:
        """With an unread body, a close without a shutdown resets the connection at once."""
        self.close_request(request)


class Exchange(BaseHTTPRequestHandler):
    server: Gateway
    protocol_version = "HTTP/1.1"
    # The reset would drop a second segment that waits for an acknowledgement.
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        answers = self.server.answers or [OK]
        answer = answers.pop(0) if len(answers) > 1 else answers[0]
        length = int(self.headers["Content-Length"])
        body = None if answer.is_early else json.loads(self.rfile.read(length))
        url = urlsplit(self.path)
        if url.path == "/v1/call":
            deadline_ms = None if body is None else body["deadline_ms"]
        else:
            deadline_ms = int(parse_qs(url.query).get("deadline_ms", ["0"])[0])
        key, receipt = self.headers["Idempotency-Key"], self.headers["Idempotency-Receipt"]
        authorization = self.headers["Authorization"]
        request = Request(time.monotonic(), key, receipt, url.path, deadline_ms, body, authorization)
        self.server.requests.append(request)
        self.close_connection = True
        if answer.status:
            self.send_response_only(answer.status)
            self.send_header("Connection", "close")
            self.send_header("Content-Length", str(len(answer.body) + answer.missing))
            if answer.receipt is not None:
                self.send_header("Idempotency-Receipt", answer.receipt)
            if answer.retry_after is not None:
                self.send_header("Retry-After", answer.retry_after)
            self.end_headers()
            self.wfile.write(answer.body.encode())


def mistake(case: Case, outcome: str, requests: list[Request]) -> str | None:
    if outcome not in case.outcome.split("|"):
        return f"the outcome is {outcome!r}, not {case.outcome!r}"
    # A client that cannot read an early answer may repeat the request, since it has not sent the whole body.
    if case.answers and case.answers[-1].is_early:
        requests = requests[: len(case.answers)]
    if len(requests) != len(case.answers):
        return f"the client sent {len(requests)} requests, not {len(case.answers)}"
    if any(not request.key or request.key != requests[0].key for request in requests):
        return "the requests do not have one idempotency key"
    if requests and requests[0].receipt != case.receipt:
        return f"the client returned the receipt {requests[0].receipt}, not {case.receipt}"
    authorization = case.token and f"Bearer {case.token}"
    if any(request.authorization != authorization for request in requests):
        return f"the Authorization of a request is not {authorization}"
    typed = ("/v1/commands/put", {"value": "x" * case.size})
    if case.is_typed and any((request.path, request.body) != typed for request in requests):
        return f"a request is not {typed}"
    left_ms: float = min(case.deadline_ms, DEADLINE_MAX_MS)
    for request, pause_s in zip(requests, (0, *case.pauses_s), strict=False):
        # Clocks and timers count whole milliseconds.
        left_ms -= max(0, 1000 * pause_s - 2)
        if request.deadline_ms is not None and not 1 <= request.deadline_ms <= left_ms:
            return f"a request has a deadline of {request.deadline_ms} ms, with {left_ms} ms left"
    for (first, second), pause_s in zip(pairwise(requests), case.pauses_s, strict=True):
        if second.at_s - first.at_s < pause_s - 0.002:
            return f"the client paused for {second.at_s - first.at_s:.3f} s, not {pause_s} s"
    return None


def call(caller: subprocess.Popen[str], port: int, case: Case) -> str:
    assert caller.stdin
    assert caller.stdout
    form = " typed" if case.is_typed else " keyed" if case.is_keyed else ""
    form += f" {case.token}" if case.token else ""
    print(f"http://127.0.0.1:{port} {case.deadline_ms} {case.size}{form}", file=caller.stdin, flush=True)
    return caller.stdout.readline().strip() or sys.exit(f"the caller ended in the case: {case.name}")


def mistakes(caller: subprocess.Popen[str], cases: list[Case]) -> list[str]:
    found = []
    with Gateway() as gateway:
        Thread(target=gateway.serve_forever, daemon=True).start()
        for case in cases:
            for _ in range(case.times):
                gateway.answers, gateway.requests = list(case.answers), []
                if why := mistake(case, call(caller, gateway.server_port, case), gateway.requests):
                    found.append(f"{case.name}: {why}")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        case = Case("a failed connection is not repeated", [], "unreachable", deadline_ms=DEADLINE_MAX_MS)
        if why := mistake(case, call(caller, closed.getsockname()[1], case), []):
            found.append(f"{case.name}: {why}")
    return found


def main() -> None:
    command, cases = sys.argv[1:], CASES
    if command[:1] == ["--receipts"]:
        command, cases = command[1:], CASES + RECEIPT_CASES
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as caller:
        watchdog = Timer(TIMEOUT_S, caller.kill)
        watchdog.daemon = True
        watchdog.start()
        found = mistakes(caller, cases)
    if caller.returncode:
        found.append(f"the caller ended with {caller.returncode}")
    if found:
        sys.exit("\n".join(found))
    print(f"the client passes {len(cases) + 1} cases")


if __name__ == "__main__":
    main()
