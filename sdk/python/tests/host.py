"""A host whose messages a test chooses, for cases that `smrcloud try` cannot bring about."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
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
        attach = grpc.stream_stream_rpc_method_handler(
            self._attach, pb.FromApplication.FromString, pb.FromHost.SerializeToString
        )
        service = grpc.method_handlers_generic_handler("smrcloud.v1.Host", {"Attach": attach})
        self._pool = ThreadPoolExecutor(3)
        self._server = grpc.server(self._pool, [service])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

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
        self._server.stop(grace=None).wait()
        self.end_stream()
        self._pool.shutdown()

    def _attach(self, messages: Iterator[pb.FromApplication], _: object) -> Iterator[pb.FromHost]:
        self._pool.submit(self._collect, messages)
        return iter(self._outbox.get, None)

    def _collect(self, messages: Iterator[pb.FromApplication]) -> None:
        for message in messages:
            self._inbox.put(message)


def start(run: int, command: int = 0) -> pb.Turn:
    return pb.Turn(run=run, start=pb.Start(command=command, now_ms=2001, decided_ms=1000, seed=bytes(32)))


def result(run: int, value: bytes | None = None) -> pb.Turn:
    return pb.Turn(run=run, result=pb.Result(entries=[pb.Entry(value=value)]))


def abort(run: int) -> pb.Turn:
    return pb.Turn(run=run, abort=pb.Nothing())
