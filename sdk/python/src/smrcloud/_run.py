"""One execution of a command: its operations, collected into steps."""

from contextlib import suppress
from threading import get_ident

from google.protobuf.message import EncodeError

from ._agreed import Using
from ._errors import Aborted
from ._generated import application_pb2 as pb
from ._overlap import AnyRelay
from ._relay import BATCH_BYTES_MAX
from ._stream import MESSAGE_BYTES_MAX

# For a step or a snapshot. It leaves room for the rest of its batch.
PART_BYTES_MAX = MESSAGE_BYTES_MAX - BATCH_BYTES_MAX

NOTHING = pb.Nothing()

# The current values of locked keys.
Values = dict[bytes, bytes | None]


class Run:
    def __init__(self, relay: AnyRelay, turn: pb.Turn) -> None:
        self.start = turn.start
        # By container.
        self.locked: dict[int, Values] = {}
        self._relay = relay
        self._id = turn.run
        self._thread = get_ident()
        self._is_aborted = False
        self._has_ended = False
        self._begin_step()

    def check(self) -> None:
        """Raises unless the handler may continue."""
        if self._has_ended:
            raise RuntimeError("the command of this context has ended; use the context of the current one")
        if get_ident() != self._thread:
            raise RuntimeError("a context works only on the thread of its handler")
        if self._is_aborted:
            raise Aborted

    def collect(self, operation: pb.Operation) -> None:
        """Collects an operation that has no result."""
        self.check()
        self._step.operations.append(operation)

    def ask(self, operation: pb.Operation) -> pb.Result:
        """Ends the step with this operation, and waits for its result."""
        self.collect(operation)
        self._post_step()
        if not self._is_aborted:
            self._begin_step()
            # This thread may read the stream meanwhile, and gRPC reads the clock as often as it waits.
            with Using(None):
                turn = self._relay.await_turn(self._id)
            if turn.HasField("result"):
                return turn.result
            self._is_aborted = True
        raise Aborted

    def read(self, container: int, key: bytes) -> bytes | None:
        return _value_of(self.ask(pb.Operation(container=container, read=key)).entries[0])

    def write(self, container: int, key: bytes, value: bytes | None) -> None:
        self.collect(pb.Operation(container=container, write=pb.Entry(key=key, value=value)))
        if container in self.locked:
            self.locked[container][key] = value

    def lock(self, container: int, keys: list[bytes]) -> None:
        result = self.ask(pb.Operation(container=container, lock=pb.Lock(keys=keys)))
        self.locked[container] = dict(zip(keys, map(_value_of, result.entries), strict=True))

    def unlock(self, container: int) -> None:
        self.locked.pop(container, None)
        if not (self._is_aborted or self._has_ended):
            self.collect(pb.Operation(container=container, unlock=NOTHING))

    def end(self, outcome: pb.Step) -> None:
        """Sends the last step, with the end that `outcome` has."""
        self._has_ended = True
        if not self._is_aborted:
            self._step.MergeFrom(outcome)
            self._post_step()

    def _begin_step(self) -> None:
        self._message = pb.FromApplication()
        self._step = self._message.steps.add(run=self._id)

    def _post_step(self) -> None:
        try:
            encoded = encode(self._message)
        except ValueError as error:
            self._is_aborted = True
            failed = pb.Step(run=self._id, failure=str(error), failure_type=type(error).__name__)
            encoded = encode(pb.FromApplication(steps=[failed]))
        self._relay.post(encoded)


def encode(message: pb.FromApplication) -> bytes:
    """Refuses a message whose size would break the stream."""
    with suppress(EncodeError):
        encoded = message.SerializeToString()
        if len(encoded) <= PART_BYTES_MAX:
            return encoded
    raise ValueError(f"a snapshot, or the writes and reply of one step, exceed {PART_BYTES_MAX} bytes")


def _value_of(entry: pb.Entry) -> bytes | None:
    return entry.value if entry.HasField("value") else None
