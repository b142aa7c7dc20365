"""Gives each open run of an atomic application a thread, and lets these threads overlap.

The interpreter still executes one of them at a time, but another one runs while a handler sleeps or is in
native code. A reader hands each turn to the thread of its run. Steps that are posted while the stream is busy
share the next message.

Threads share only single operations on the collections below, which are atomic, so the relay needs no lock.
"""

import threading
from collections import deque
from collections.abc import Callable
from queue import SimpleQueue
from typing import TypeAlias

from ._generated import application_pb2 as pb
from ._relay import BATCH_BYTES_MAX, Relay
from ._stream import Stream

_Mailbox: TypeAlias = SimpleQueue[pb.Turn]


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

    def start(self) -> None:
        threading.Thread(target=self._read, name="smrcloud-reader", daemon=True).start()

    def post(self, message: bytes) -> None:
        """Sends an encoded `FromApplication` as soon as the stream can take it."""
        self._steps.append(message)
        self._stream.send_lazily(self._take_batch)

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
                    self._deliver(turn)
        except BaseException as error:
            self._on_crash(error)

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
