"""The life of an application's process, from its declaration to the end of the stream."""

import io
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from queue import SimpleQueue

from ._generated import application_pb2 as pb
from ._handlers import Handlers
from ._relay import RELAY_CALLS_MAX, Relay
from ._sharing import Verbs, find_obstacle, log
from ._stream import Stream
from ._window import Window

PROTOCOL_VERSION = 6

# A host without one of them may replay a log whose commands gave other results.
_RULES = {"deterministic", "strict", "keep-fields"}


def serve(declaration: pb.Declaration, handlers: Handlers) -> None:
    address = os.environ.get("SMRCLOUD_HOST")
    if not address:
        print(f"Try this application with: smrcloud try -- python3 {sys.argv[0]}", file=sys.stderr)
        print(f"Run it as a service with:  smrcloud up {declaration.name}.toml", file=sys.stderr)
        sys.exit(2)
    if not _RULES.issubset(os.environ.get("SMRCLOUD_RULES", "").split(",")):
        sys.exit(
            "this SDK needs a release that is deterministic and strict, and this one is not: release the "
            "program with the current smrcloud, or install the SDK with which it was released"
        )
    declaration.token = os.environ.get("SMRCLOUD_TOKEN", "")
    if isinstance(sys.stdout, io.TextIOWrapper):
        # The replica's log is no terminal, so `print` would hold lines back.
        sys.stdout.reconfigure(line_buffering=True)

    # Unlike an Event, a SimpleQueue is safe in a signal handler.
    ends: SimpleQueue[BaseException | None] = SimpleQueue()
    with closing(Stream(address)) as stream:
        verbs = Verbs(
            [command.usage for command in declaration.commands],
            lambda: find_obstacle(is_atomic=declaration.atomic),
            log,
        )
        relay = Relay(
            stream, Window(may_overlap=declaration.atomic), verbs, handlers.perform, on_end=ends.put
        )
        with _on_signals(relay.stop), _deeper_stack():
            stream.send(pb.FromApplication(declaration=declaration).SerializeToString())
            relay.start()
            crash = ends.get()
    if crash is not None:
        raise crash


@contextmanager
def _on_signals(stop: Callable[[], None]) -> Iterator[None]:
    # Python lets only the main thread handle signals.
    is_main = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGTERM, signal.SIGINT) if is_main else ()
    earlier = {number: signal.signal(number, lambda *_: stop()) for number in numbers}
    try:
        yield
    finally:
        for number, handler in earlier.items():
            signal.signal(number, handler)


@contextmanager
def _deeper_stack() -> Iterator[None]:
    """The stack that a run reserves for the relay must not lower the handler's recursion limit."""
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(limit + RELAY_CALLS_MAX)
    try:
        yield
    finally:
        sys.setrecursionlimit(limit)
