"""A worker of an outbox: it holds the lease of a consumer, calls a handler, and moves the cursor."""

import json
import logging
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import quote

from ._endpoint import Endpoint
from ._subscription import Event, Gap, StreamError, Subscription, accepted, connected

_LOG = logging.getLogger("smrcloud")

# After this time without a renewal, another worker takes over.
_LEASE_MS = 6000
_RENEW_EVERY_S = 2.0
_ANSWER_MAX_S = 4.0

# A thread cannot wait for two events, so the thread of the renewals looks at `stop` so often.
_STOP_POLL_S = 0.05

# After the service has failed to answer, and while another worker holds the lease.
_SERVICE_PAUSE_S = 1.0

# Pauses after a failure of the handler.
_PAUSE_FIRST_S = 0.05
_PAUSE_MAX_S = 300.0

_REASON_CHARACTERS_MAX = 1000


class SetAside(Exception):
    """A handler raises it for an event that it can never handle. The service keeps the event and the text."""


class _Lease(NamedTuple):
    epoch: int
    cursor: str
    # Without it, each worker counts alone.
    counts_attempts: bool


@dataclass(kw_only=True)
class Worker:
    endpoint: Endpoint
    # Of the stream.
    path: str
    consumer: str
    handler: Callable[[Event[Any]], object]
    attempts: int | None
    stop: threading.Event
    name: str = field(default_factory=lambda: uuid.uuid4().hex)
    _must_release: bool = False

    def run(self) -> None:
        try:
            while not self.stop.is_set():
                try:
                    lease = self._claim(_LEASE_MS)
                    self._must_release = True
                    self._work(lease)
                except StreamError as error:
                    # After a restore or a correction, the cursor of the consumer still holds.
                    if error.is_lasting and error.code != "diverged":
                        raise
                    if error.code != "held":
                        _LOG.warning("consumer %s: %s; the worker claims it again", self.consumer, error)
                    self.stop.wait(_SERVICE_PAUSE_S)
        finally:
            # If this fails, the lease expires.
            with suppress(StreamError):
                if self._must_release:
                    self._claim(0)

    def _work(self, lease: _Lease) -> None:
        """Returns when the worker is stopped, or may have lost the lease."""
        events = Subscription(self.endpoint, self.path, lease.cursor, _LEASE_MS / 1000, lambda value: value)
        finished = threading.Event()
        renewals = threading.Thread(target=self._renew, args=(lease.epoch, events, finished), daemon=True)
        renewals.start()
        try:
            for index, event in enumerate(events):
                if self.stop.is_set():
                    return
                if (outcome := self._handle(lease, event, events._closed, may_repeat=index == 0)) is None:
                    return
                self._ask("acknowledge", {"epoch": lease.epoch, "cursor": event.cursor, **outcome}, dict)
        finally:
            events.close()
            finished.set()
            # A late renewal would undo the release.
            renewals.join()

    def _renew(self, epoch: int, events: Subscription[Any], finished: threading.Event) -> None:
        due_s = time.monotonic() + _RENEW_EVERY_S
        try:
            while not finished.wait(_STOP_POLL_S):
                if self.stop.is_set():
                    events.close()
                if time.monotonic() >= due_s:
                    due_s = time.monotonic() + _RENEW_EVERY_S
                    if self._claim(_LEASE_MS).epoch != epoch:
                        return
        except StreamError as error:
            _LOG.warning("consumer %s: the lease was not renewed: %s", self.consumer, error)
        finally:
            events.close()

    def _handle(
        self, lease: _Lease, event: Event[Any] | Gap, interrupted: threading.Event, *, may_repeat: bool
    ) -> dict[str, str] | None:
        """The further fields of the acknowledgement, or None if a pause was interrupted."""
        if event.gap:
            return {"aside": "the replicas had different values for it"}
        failures, reason, pause_s = 0, "", _PAUSE_FIRST_S
        while True:
            # An announced attempt counts even if it kills this process.
            if lease.counts_attempts and (may_repeat or failures):
                failures, reason = self._report(lease, event)
            if self._gives_up(failures):
                break
            try:
                self.handler(event)
            except SetAside as aside:
                return {"aside": _shortened(str(aside))}
            except Exception as error:
                failures, reason = failures + 1, _shortened(f"{type(error).__name__}: {error}")
                _LOG.exception("consumer %s: attempt %d at event %d", self.consumer, failures, event.number)
            except BaseException as error:
                # A release would withdraw the attempt.
                self._must_release = isinstance(error, KeyboardInterrupt) or not lease.counts_attempts
                raise
            else:
                return {}
            if self._gives_up(failures):
                break
            if lease.counts_attempts:
                self._report(lease, event, failure=reason)
            if interrupted.wait(pause_s):
                return None
            pause_s = min(2 * pause_s, _PAUSE_MAX_S)
        _LOG.warning("consumer %s: event %d is set aside: %s", self.consumer, event.number, reason)
        return {"aside": reason}

    def _gives_up(self, failures: int) -> bool:
        return self.attempts is not None and failures >= self.attempts

    def _report(self, lease: _Lease, event: Event[Any], **outcome: str) -> tuple[int, str]:
        """Returns the number of failures at the event, and the reason of the last one."""
        fields = {"epoch": lease.epoch, "cursor": event.cursor, **outcome}
        return self._ask("attempt", fields, lambda answer: (answer["failures"], answer["reason"]))

    def _claim(self, lease_ms: int) -> _Lease:
        def read(answer: dict[str, Any]) -> _Lease:
            return _Lease(answer["epoch"], answer["cursor"], answer.get("counts_attempts", False))

        return self._ask("claim", {"lease_ms": lease_ms}, read)

    def _ask[T](self, verb: str, fields: dict[str, Any], read: Callable[[Any], T]) -> T:
        path = f"{self.path}/consumers/{quote(self.consumer, safe='')}/{verb}"
        body = json.dumps({"worker": self.name, **fields}).encode()
        with connected(self.endpoint, _ANSWER_MAX_S) as connection:
            connection.request(
                "POST", path, body, {"Content-Type": "application/json", **self.endpoint.headers}
            )
            with connection.getresponse() as response:
                return read(json.load(accepted(response)))


def _shortened(reason: str) -> str:
    # The gateway refuses a lone surrogate.
    return reason[:_REASON_CHARACTERS_MAX].encode(errors="replace").decode()
