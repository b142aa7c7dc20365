"""A host whose messages a test chooses, for cases that `smrcloud try` cannot bring about."""

import socket
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from queue import SimpleQueue

from smrcloud import Application
from smrcloud._generated import application_pb2 as pb

# Only a failing test waits this long.
TIMEOUT_S = 60

RULES = "deterministic,strict,keep-fields"


class Host:
    def __init__(self) -> None:
        self._outbox: SimpleQueue[pb.FromHost | None] = SimpleQueue()
        self._inbox: SimpleQueue[pb.FromApplication] = SimpleQueue()
        self._pool = ThreadPoolExecutor(3)
        self.address = f"127.0.0.1:{self._listen()}"

    def serve(self, app: Application) -> Future[None]:
        running = self._pool.submit(app.run)
        first = self.receive()
        assert first.HasField("declaration")
        self.declaration = first.declaration
        return running

    def send(self, message: pb.FromHost) -> None:
        self._outbox.put(message)

    def receive(self) -> pb.FromApplication:
        return self._inbox.get(timeout=TIMEOUT_S)

    def step(self, *turns: pb.Turn) -> pb.Step:
        """The one step that follows these turns."""
        self.send(pb.FromHost(turns=turns))
        (step,) = self.receive().steps
        return step

    def end_stream(self) -> None:
        self._outbox.put(None)

    def stop(self) -> None:
        self._cut()
        self.end_stream()
        self._pool.shutdown()

    def _listen(self) -> int:
        self._sockets = [socket.create_server(("127.0.0.1", 0))]
        self._pool.submit(self._write)
        return int(self._sockets[0].getsockname()[1])

    def _cut(self) -> None:
        for each in self._sockets:
            with each, suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def _write(self) -> None:
        connection, _ = self._sockets[0].accept()
        self._sockets.append(connection)
        self._pool.submit(self._read, connection)
        for message in iter(self._outbox.get, None):
            connection.sendall(message.ByteSize().to_bytes(4, "big") + message.SerializeToString())
        connection.shutdown(socket.SHUT_WR)

    def _read(self, connection: socket.socket) -> None:
        with connection.makefile("rb") as reader:
            while length := reader.read(4):
                self._inbox.put(pb.FromApplication.FromString(reader.read(int.from_bytes(length, "big"))))


def start(run: int, command: int = 0) -> pb.Turn:
    return pb.Turn(run=run, start=pb.Start(command=command, now_ms=2001, decided_ms=1000, seed=bytes(32)))


def result(run: int, value: bytes | None = None) -> pb.Turn:
    return pb.Turn(run=run, result=pb.Result(entries=[pb.Entry(value=value)]))


def abort(run: int) -> pb.Turn:
    return pb.Turn(run=run, abort=pb.Nothing())
