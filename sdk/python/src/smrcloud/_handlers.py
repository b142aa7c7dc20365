"""Calls the application's functions, and turns their results and exceptions into messages."""

import contextvars
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TypeAlias

from ._codec import BYTES
from ._context import Context
from ._errors import REFUSAL_PREFIX, Aborted, Refusal
from ._generated import application_pb2 as pb
from ._overlap import AnyRelay
from ._relay import Job
from ._run import NOTHING, Run, encode

Reply: TypeAlias = str | bytes | None


@dataclass(frozen=True)
class Memory:
    snapshot: Callable[[], bytes]
    restore: Callable[[bytes], object]


@dataclass
class Handlers:
    commands: list[Callable[..., Reply]] = field(default_factory=list)
    fallback: Callable[[Context, bytes], Reply] | None = None
    memory: Memory | None = None

    def perform(self, relay: AnyRelay, job: Job) -> None:
        # Replicas reuse threads in different orders. So context variables, such as the precision of
        # `decimal`, must not reach the next job of the thread.
        variables = contextvars.Context()
        if isinstance(job, pb.Turn):
            variables.run(self._execute, Run(relay, job))
        else:
            relay.post(variables.run(self._answer_memory, job))

    def _execute(self, run: Run) -> None:
        try:
            reply = _encode_reply(self._call(Context(run), run.start))
        except Aborted:
            run.end()
        except BaseException:
            run.fail(_describe_exception())
        else:
            run.reply(reply)

    def _call(self, ctx: Context, start: pb.Start) -> Reply:
        try:
            if start.HasField("command"):
                return self.commands[start.command](ctx, *start.arguments)
            assert self.fallback is not None, "the host called a fallback that is not declared"
            return self.fallback(ctx, start.raw)
        except Refusal as refusal:
            return f"{REFUSAL_PREFIX}{refusal}"

    def _answer_memory(self, request: pb.FromHost) -> bytes:
        assert self.memory is not None, "the host asked for a memory that is not declared"
        try:
            if request.HasField("snapshot"):
                answer = pb.Memory(snapshot=BYTES.encode(self.memory.snapshot()))
            else:
                self.memory.restore(request.restore)
                answer = pb.Memory(restored=NOTHING)
            return encode(pb.FromApplication(memory=answer))
        except BaseException:
            return encode(pb.FromApplication(memory=pb.Memory(failure=_describe_exception())))


def _encode_reply(reply: object) -> bytes:
    if reply is None:
        return b"ok"
    if isinstance(reply, str):
        return reply.encode()
    if isinstance(reply, bytes | bytearray):
        return bytes(reply)
    raise TypeError(f"a handler must return str, bytes or None, not {type(reply).__name__}")


def _describe_exception() -> str:
    return traceback.format_exc().rstrip().encode(errors="backslashreplace").decode()
