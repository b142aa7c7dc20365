"""Gives each open run of an atomic application a thread, and lets these threads overlap.

The interpreter still executes one of them at a time, but another one runs while a handler sleeps or is in
native code. A reader hands each turn to the thread of its run. Steps that are posted while the stream is busy
share the next message.

Handlers that compute in Python slow each other down, and the host replaces a process that is silent for
seconds. So the reader hands out only a few turns at a time, and more while the interpreter is idle.

Threads share only single operations on the collections below, which are atomic, so these need no lock.
"""

import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from queue import Empty, SimpleQueue
from typing import TypeAlias

from ._generated import application_pb2 as pb
from ._relay import BATCH_BYTES_MAX, Relay
from ._stream import Stream

_Mailbox: TypeAlias = SimpleQueue[pb.Turn]

# Turns in progress, until the interpreter is seen to be idle.
_WINDOW_MIN = 4
# How long the reader waits for a step before it looks whether the interpreter is idle.
_PROBE_SECONDS = 0.0005


class OverlappingRelay:
    def __init__(
        self,
        stream: Stream,
        perform: Callable[["OverlappingRelay", pb.Turn], None],
        on_crash: Callable[[BaseException], None],
    ) -> None:
        self._stream = stream
        self._perform = perform
        self._on_crash = on_crash
        self._answers: dict[int, _Mailbox] = {}
        # Only the reader removes from it.
        self._free: list[_Mailbox] = []
        # Only the stream removes from it.
        self._steps: deque[bytes] = deque()
        # An item for each step that the reader has not counted yet. Only the reader uses the two numbers.
        self._posted: SimpleQueue[None] = SimpleQueue()
        self._in_progress = 0
        self._window = _WINDOW_MIN

    def start(self) -> None:
        threading.Thread(target=self._read, name="smrcloud-reader", daemon=True).start()

    def post(self, message: bytes) -> None:
        """Sends an encoded `FromApplication` as soon as the stream can take it."""
        self._steps.append(message)
        self._stream.send_lazily(self._take_batch)
        self._posted.put(None)

    def await_turn(self, run: int) -> pb.Turn:
        """Blocks until the host answers this run."""
        turn = self._mailbox_of(run).get()
        del self._answers[run]
        return turn

    def _mailbox_of(self, run: int) -> _Mailbox:
        """The answer may arrive before its run waits, so either side may make the mailbox."""
        return self._answers.setdefault(run, SimpleQueue())

    def _read(self) -> None:
        try:
            while (message := self._stream.receive()) is not None:
                for turn in message.turns:
                    if not turn.HasField("abort"):
                        self._await_room()
                    self._deliver(turn)
        except BaseException as error:
            self._on_crash(error)

    def _await_room(self) -> None:
        """Counts one more turn in progress, once the window has room for it."""
        while self._in_progress >= self._window or not self._posted.empty():
            began = time.monotonic()
            try:
                self._posted.get(timeout=_PROBE_SECONDS)
                self._in_progress -= 1
            except Empty:
                # A thread that computes keeps the interpreter for a whole switch interval.
                if time.monotonic() - began < sys.getswitchinterval():
                    self._window *= 2
        if self._in_progress == 0:
            self._window = _WINDOW_MIN
        self._in_progress += 1

    def _deliver(self, turn: pb.Turn) -> None:
        if not turn.HasField("start"):
            self._mailbox_of(turn.run).put(turn)
        elif self._free:
            self._free.pop().put(turn)
        else:
            threading.Thread(target=self._work, args=(turn,), name="smrcloud-handler", daemon=True).start()

    def _work(self, start: pb.Turn) -> None:
        mailbox: _Mailbox = SimpleQueue()
        try:
            while True:
                self._perform(self, start)
                self._free.append(mailbox)
                start = mailbox.get()
        except BaseException as error:
            self._on_crash(error)

    def _take_batch(self) -> bytes:
        """Protobuf merges concatenated messages."""
        batch = bytearray()
        while self._steps and len(batch) <= BATCH_BYTES_MAX:
            batch += self._steps.popleft()
        return bytes(batch)


AnyRelay: TypeAlias = Relay | OverlappingRelay
