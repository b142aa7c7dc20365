"""Calls a service through `smrcloud gateway`."""

import base64
import inspect
import json
import random
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import replace
from datetime import timedelta
from http import HTTPStatus
from http.client import HTTPException
from ssl import SSLEOFError
from typing import Any, NamedTuple, overload
from urllib.parse import quote

from ._call_errors import CallError, Fault, NotRun, Rejected, Unknown, error_type
from ._codec import milliseconds
from ._endpoint import Endpoint, retry_after_s
from ._errors import REFUSAL_PREFIX, Refusal
from ._subscription import Event, Gap, StreamError, Subscription, reader_of
from ._values import read_value, write_value
from ._worker import SetAside, Worker

__all__ = [
    "CallError",
    "Client",
    "Event",
    "Fault",
    "Gap",
    "NotRun",
    "Rejected",
    "SetAside",
    "StreamError",
    "Subscription",
    "Unknown",
]


# Gives the path and the body of an attempt with this deadline in ms.
type _Request = Callable[[int], tuple[str, str]]

# The gateway's limits.
_BODY_BYTES_MAX = 2 << 20
_DEADLINE_MAX_MS = 3_600_000

_RECEIPT = "Idempotency-Receipt"

# Pauses after `busy`.
_PAUSE_FIRST_S = 0.02
_PAUSE_MAX_S = 1.0

# An attempt with less time than this would likely end as `Unknown`.
_ATTEMPT_MIN_S = 0.1

# The gateway's answer at the deadline says whether the command ran. The client waits this much longer.
_GRACE_S = 5.0


class Client:
    """A client of one gateway. Threads may share it.

    It repeats a call only after `busy`, not before `Retry-After`, and until the deadline. A lost connection
    raises `Unknown`, since the next gateway may have another client key, and would then run the command
    again.

    A public gateway serves `command` and `subscribe`. `token` is a user's access token or an API key for it,
    and needs https unless the gateway is on this machine.
    """

    def __init__(
        self, url: str, *, deadline: timedelta = timedelta(seconds=30), token: str | None = None
    ) -> None:
        self._endpoint = Endpoint(url, token)
        self._deadline = deadline
        # Of answers under keys that this client has made up. Each request returns the latest one.
        self._receipts: list[str] = []

    @overload
    def command[T](
        self,
        verb: str,
        arguments: Mapping[str, object] = ...,
        *,
        result: type[T],
        deadline: timedelta | None = None,
        idempotency_key: str | None = None,
    ) -> T: ...
    @overload
    def command(
        self,
        verb: str,
        arguments: Mapping[str, object] = ...,
        *,
        result: object = None,
        deadline: timedelta | None = None,
        idempotency_key: str | None = None,
    ) -> Any: ...
    def command(
        self,
        verb: str,
        arguments: Mapping[str, object] = {},
        *,
        result: object = None,
        deadline: timedelta | None = None,
        idempotency_key: str | None = None,
    ) -> Any:
        """Gives a command with named arguments, and returns its result, or its reply as text.

        The result has the type `result`, or else is plain JSON, in which a fraction that a `float` would
        round is a `Decimal`. Raises `Refusal` if the handler refuses, and `Rejected` for a wrong argument or
        an unknown verb.
        """
        path, body = f"/v1/commands/{quote(verb, safe='')}", write_value(dict(arguments))
        text = self._call(lambda ms: (f"{path}?deadline_ms={ms}", body), _json_of, deadline, idempotency_key)
        return read_value(text, result)

    def call(self, *words: str, deadline: timedelta | None = None, idempotency_key: str | None = None) -> str:
        """Returns the result, which must be UTF-8. Raises `Refusal` if the command is refused."""
        return _result_of(
            self._call(_call_of({"words": words}), _reply_of, deadline, idempotency_key)
        ).decode()

    def call_raw(
        self, command: bytes, *, deadline: timedelta | None = None, idempotency_key: str | None = None
    ) -> bytes:
        """As `call`, with the bytes of the command and of its result."""
        request = _call_of({"command_base64": base64.b64encode(command).decode()})
        return _result_of(self._call(request, _reply_of, deadline, idempotency_key))

    def call_with_proof(
        self, *words: str, deadline: timedelta | None = None, idempotency_key: str | None = None
    ) -> dict[str, Any]:
        """Returns the proof of the reply. `smrcloud.verify` checks it, and takes the result out of it."""
        return self._call(_call_of({"words": words, "proof": True}), _proof_of, deadline, idempotency_key)

    @overload
    def subscribe[T](self, stream: str, value_type: type[T], *, start: str = "newest") -> Subscription[T]: ...
    @overload
    def subscribe(
        self, stream: str, value_type: object = None, *, start: str = "newest"
    ) -> Subscription[Any]: ...
    def subscribe(
        self, stream: str, value_type: object = None, *, start: str = "newest"
    ) -> Subscription[Any]:
        """Follows a readable stream from `newest`, `oldest` or a cursor. Returns when it is connected.

        Values are read as the results of `command`. The subscription connects again by itself. It raises
        `StreamError` at a lasting failure, or when it has had no connection for the client's deadline.
        """
        deadline_s = milliseconds(self._deadline) / 1000
        path, read = self._path_of(stream), reader_of(value_type)
        return Subscription(self._endpoint, path, start, deadline_s, read)._open()

    def consume(
        self,
        stream: str,
        consumer: str,
        handler: Callable[[Event[Any]], object],
        value_type: object = None,
        *,
        attempts: int | None = None,
        stop: threading.Event | None = None,
    ) -> None:
        """Calls the handler on this thread for each event, in order and at least once, until `stop` is set.

        The service keeps the consumer's cursor, and lets one of its workers run at a time. After an
        exception, which is logged, the handler is repeated with growing pauses. The event is set aside after
        so many `attempts`, or at `SetAside`. Raises `StreamError` only at a lasting failure.
        """
        if attempts is not None and attempts < 1:
            raise ValueError(f"attempts must be at least 1, or None for no limit, not {attempts}")
        if inspect.iscoroutinefunction(handler):
            raise TypeError(f"{handler!r} is asynchronous; declare it with `def`, not `async def`")
        read = reader_of(value_type)
        Worker(
            endpoint=self._endpoint,
            path=self._path_of(stream),
            consumer=consumer,
            handler=lambda event: handler(replace(event, value=read(event.value))),
            attempts=attempts,
            stop=stop or threading.Event(),
        ).run()

    def _path_of(self, stream: str) -> str:
        return f"{self._endpoint.path}/v1/streams/{quote(stream, safe='')}"

    def _call[T](
        self, request: _Request, read: Callable[[bytes], T], deadline: timedelta | None, key: str | None
    ) -> T:
        receipts = self._receipts if key is None else []
        key = str(uuid.uuid4()) if key is None else key
        left_ms = milliseconds(self._deadline if deadline is None else deadline)
        end_s = time.monotonic() + left_ms / 1000
        pause_s = _PAUSE_FIRST_S
        while True:
            path, body = request(min(left_ms, _DEADLINE_MAX_MS))
            response = self._post(path, body.encode(), left_ms, key)
            try:
                return _interpret(response, read, key, receipts)
            except NotRun as error:
                wait_s = max(pause_s, response.retry_after_s) * random.uniform(1, 1.25)
                if error.code != "busy" or time.monotonic() + wait_s + _ATTEMPT_MIN_S > end_s:
                    raise
            time.sleep(wait_s)
            pause_s = min(2 * pause_s, _PAUSE_MAX_S)
            left_ms = max(1, int((end_s - time.monotonic()) * 1000))

    def _post(self, path: str, body: bytes, deadline_ms: int, key: str) -> _Response:
        if len(body) > _BODY_BYTES_MAX:
            message = f"the call takes {len(body)} bytes, and a gateway accepts at most {_BODY_BYTES_MAX}"
            raise Rejected(message, "too_large", key)
        headers = {"Content-Type": "application/json", "Idempotency-Key": key, **self._endpoint.headers}
        with suppress(IndexError):
            headers[_RECEIPT] = self._receipts.pop()
        address = self._endpoint.address
        # A kept connection may close just as a request leaves, and the outcome would be unknown.
        with closing(self._endpoint.connection(deadline_ms / 1000 + _GRACE_S)) as connection:
            try:
                connection.connect()
            except OSError as error:
                raise NotRun(f"cannot reach the gateway at {address}: {error}", "unreachable", key) from error
            try:
                # The gateway may answer and close before the body ends. That answer can still be read.
                with suppress(BrokenPipeError, ConnectionResetError, SSLEOFError):
                    connection.request("POST", self._endpoint.path + path, body, headers)
                with connection.getresponse() as response:
                    receipts = response.headers.get_all(_RECEIPT, [])[:1]
                    return _Response(response.status, retry_after_s(response), receipts, response.read())
            except (OSError, HTTPException) as error:
                message = f"the gateway at {address} did not answer, and the command may have run: {error}"
                raise Unknown(message, "unknown", key) from error


class _Response(NamedTuple):
    status: int
    retry_after_s: float
    receipts: list[str]
    body: bytes


def _call_of(fields: dict[str, Any]) -> _Request:
    return lambda deadline_ms: ("/v1/call", json.dumps({**fields, "deadline_ms": deadline_ms}))


def _interpret[T](response: _Response, read: Callable[[bytes], T], key: str, receipts: list[str]) -> T:
    """Adds the receipt of a readable answer to `receipts`."""
    try:
        if response.status == HTTPStatus.OK:
            value = read(response.body)
            receipts.extend(response.receipts)
            return value
        answer = json.loads(response.body)
        code, message = str(answer["code"]), str(answer["error"])
        refusal = Refusal(message, code=answer.get("refusal_code"))
    except (ValueError, KeyError, TypeError) as error:
        message = f"the answer with status {response.status} is not a gateway's, and the command may have run"
        raise Unknown(message, "unknown", key) from error
    receipts.extend(response.receipts)
    raise refusal if code == "refused" else error_type(code)(message, code, key)


def _reply_of(body: bytes) -> bytes | Refusal:
    answer = json.loads(body)
    reply = base64.b64decode(answer["reply_base64"], validate=True)
    if not answer["refused"]:
        return reply
    return Refusal(
        reply.decode(errors="replace").removeprefix(REFUSAL_PREFIX), code=answer.get("refusal_code")
    )


def _result_of(reply: bytes | Refusal) -> bytes:
    if isinstance(reply, Refusal):
        raise reply
    return reply


def _proof_of(body: bytes) -> dict[str, Any]:
    return dict(json.loads(body)["proof"])


def _json_of(body: bytes) -> str:
    text = body.decode()
    json.loads(text)
    return text
