"""The gRPC stream to the host."""

import threading
from collections import deque
from collections.abc import Callable
from queue import SimpleQueue

import grpc

from ._generated import application_pb2 as pb

MESSAGE_BYTES_MAX = 1 << 30

# How long a handler may compute before another thread reads the stream.
_WATCH_INTERVAL_S = 0.1

_OPTIONS = (
    ("grpc.default_authority", "localhost"),
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
)


class Stream:
    """Messages to and from the host.

    The caller of `receive` reads by itself, which saves a change of threads for each message. But gRPC
    reports the end of a stream only after its last message was read. So a watcher reads ahead while
    `receive` is not called, or a handler in an endless loop would keep the process alive.
    """

    def __init__(self, address: str, on_end: Callable[[], None]) -> None:
        self._on_end = on_end
        self._outbox: SimpleQueue[Callable[[], bytes] | None] = SimpleQueue()
        self._channel = grpc.insecure_channel(address, _OPTIONS)
        attach: grpc.StreamStreamMultiCallable[bytes, pb.FromHost] = self._channel.stream_stream(
            "/smrcloud.v1.Host/Attach", response_deserializer=pb.FromHost.FromString
        )
        self._call = attach(message for make in iter(self._outbox.get, None) if (message := make()))
        self._ended = threading.Event()
        # Guards the three fields below it.
        self._changed = threading.Condition()
        self._inbox: deque[pb.FromHost | None] = deque()
        self._is_reading = False
        self._receives = 0
        threading.Thread(target=self._watch, name="smrcloud-watcher", daemon=True).start()

    @property
    def has_ended(self) -> bool:
        return self._ended.is_set()

    def send(self, message: bytes) -> None:
        """Queues an encoded `FromApplication`."""
        self.send_lazily(lambda: message)

    def send_lazily(self, make: Callable[[], bytes]) -> None:
        """Calls `make` when the earlier messages are sent, and sends its result unless that is empty."""
        self._outbox.put(make)

    def receive(self) -> pb.FromHost | None:
        """The next message, or None at the end. For one thread at a time."""
        with self._changed:
            self._receives += 1
            while self._is_reading and not self._inbox:
                self._changed.wait()
            if self._inbox:
                return self._inbox.popleft()
            self._is_reading = True
        message = self._read()
        with self._changed:
            self._is_reading = False
        return message

    def close(self) -> None:
        self._ended.set()
        self._call.cancel()
        self._outbox.put(None)
        self._channel.close()

    def _watch(self) -> None:
        receives = 0
        while not self._ended.wait(_WATCH_INTERVAL_S):
            receives = self._read_ahead(receives)

    def _read_ahead(self, receives: int) -> int:
        """Reads as long as `receive` was called exactly that often. Returns the current number."""
        while True:
            with self._changed:
                if self._receives != receives or self._is_reading or self.has_ended:
                    return self._receives
                self._is_reading = True
            message = self._read()
            with self._changed:
                self._inbox.append(message)
                self._is_reading = False
                self._changed.notify()

    def _read(self) -> pb.FromHost | None:
        try:
            return next(self._call)
        except (StopIteration, grpc.RpcError):
            # An error is the usual end: the host cuts the connection.
            self._ended.set()
            self._on_end()
            return None
