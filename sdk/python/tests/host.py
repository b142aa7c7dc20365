"""A host whose messages a test chooses, for cases that `smrcloud try` cannot bring about."""

import socket
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from queue import SimpleQueue

import grpc

from smrcloud import Application
from smrcloud._generated import application_pb2 as pb

# Only a failing test waits this long.
TIMEOUT_S = 60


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
        attach = grpc.stream_stream_rpc_method_handler(
            self._attach, pb.FromApplication.FromString, pb.FromHost.SerializeToString
        )
        service = grpc.method_handlers_generic_handler("smrcloud.v1.Host", {"Attach": attach})
        self._server = grpc.server(self._pool, [service])
        port = self._server.add_insecure_port("127.0.0.1:0")
        self._server.start()
        return port

    def _cut(self) -> None:
        self._server.stop(grace=None).wait()

    def _attach(self, messages: Iterator[pb.FromApplication], _: object) -> Iterator[pb.FromHost]:
        self._pool.submit(self._collect, messages)
        return iter(self._outbox.get, None)

    def _collect(self, messages: Iterator[pb.FromApplication]) -> None:
        for message in messages:
            self._inbox.put(message)


class FramesHost(Host):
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
        for message in self._attach(self._read(connection), None):
            connection.sendall(message.ByteSize().to_bytes(4, "big") + message.SerializeToString())
        connection.shutdown(socket.SHUT_WR)

    def _read(self, connection: socket.socket) -> Iterator[pb.FromApplication]:
        with connection.makefile("rb") as reader:
            while length := reader.read(4):
                yield pb.FromApplication.FromString(reader.read(int.from_bytes(length, "big")))


def start(run: int, command: int = 0) -> pb.Turn:
    return pb.Turn(run=run, start=pb.Start(command=command, now_ms=2001, decided_ms=1000, seed=bytes(32)))


def result(run: int, value: bytes | None = None) -> pb.Turn:
    return pb.Turn(run=run, result=pb.Result(entries=[pb.Entry(value=value)]))


def abort(run: int) -> pb.Turn:
    return pb.Turn(run=run, abort=pb.Nothing())
