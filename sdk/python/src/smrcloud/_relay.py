"""Gives each open run a thread, and lets one of them run at a time, unless the application is atomic.

The interpreter runs one thread at a time anyway, and changes between threads are expensive. So there is no
dispatcher. The running thread holds the *baton*. When its handler waits or ends, it takes the next job
itself, from the stream if need be:

    next job                      this thread has no run    this thread waits for a Result
    Start, snapshot or restore    does it                   passes the baton to a free thread
    a turn of its own run                                   continues
    a turn of another run         passes the baton to the thread of that run

Only the holder of the baton touches the relay, so the relay needs no lock.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from queue import SimpleQueue
from typing import TypeAlias

from ._generated import application_pb2 as pb
from ._stream import Stream

# A `FromHost` stands for its request of a snapshot or a restore.
Job: TypeAlias = pb.Turn | pb.FromHost

# A thread sleeps on its mailbox. The baton comes with the job.
_Mailbox: TypeAlias = SimpleQueue[Job]

# Steps are sent together when no job is left, or earlier if they have this size or age. Without the age,
# the host would take a batch of slow commands for one that hangs.
BATCH_BYTES_MAX = 1 << 20
_BATCH_AGE_MAX_S = 0.02


class Relay:
    def __init__(
        self,
        stream: Stream,
        perform: Callable[["Relay", Job], None],
        on_crash: Callable[[BaseException], None],
    ) -> None:
        self._stream = stream
        self._perform = perform
        self._on_crash = on_crash
        self._jobs: deque[Job] = deque()
        self._waiting: dict[int, _Mailbox] = {}
        self._free: list[_Mailbox] = []
        self._batch = bytearray()
        self._batch_begun_s = 0.0

    def start(self) -> None:
        self._start_thread(None)

    def post(self, message: bytes) -> None:
        """Adds an encoded `FromApplication` to the batch. Protobuf merges concatenated messages."""
        self._batch += message

    def await_turn(self, run: int) -> pb.Turn:
        """Lets other runs continue until the host answers this one."""
        mailbox = self._waiting[run] = SimpleQueue()
        try:
            self._pass_baton()
        except BaseException as error:
            # A lack of threads is this replica's problem. It must not become the outcome of a command.
            self._on_crash(error)
        turn = mailbox.get()
        assert isinstance(turn, pb.Turn), f"run {run} got a request for the memory"
        return turn

    def _work(self, first: Job | None) -> None:
        mailbox: _Mailbox = SimpleQueue()
        try:
            if first is not None:
                self._perform(self, first)
            while True:
                self._free.append(mailbox)
                self._pass_baton()
                self._perform(self, mailbox.get())
        except BaseException as error:
            self._on_crash(error)

    def _pass_baton(self) -> None:
        """Gives the next job to its thread, which may be this one. After the stream's end, all sleep."""
        job = self._next_job()
        if job is None:
            return
        if isinstance(job, pb.Turn) and not job.HasField("start"):
            self._waiting.pop(job.run).put(job)
        elif self._free:
            # The last one is this thread, if it is free.
            self._free.pop().put(job)
        else:
            self._start_thread(job)

    def _next_job(self) -> Job | None:
        is_old = time.monotonic() - self._batch_begun_s > _BATCH_AGE_MAX_S
        if self._batch and (not self._jobs or is_old or len(self._batch) > BATCH_BYTES_MAX):
            self._stream.send(bytes(self._batch))
            self._batch.clear()
        while not self._jobs:
            message = self._stream.receive()
            if message is None:
                return None
            self._jobs.extend(message.turns)
            if message.HasField("memory"):
                self._jobs.append(message)
        if not self._batch:
            self._batch_begun_s = time.monotonic()
        return None if self._stream.has_ended else self._jobs.popleft()

    def _start_thread(self, first: Job | None) -> None:
        threading.Thread(target=self._work, args=(first,), name="smrcloud-handler", daemon=True).start()
