"""Calls the application's functions, and turns their results and exceptions into messages."""

import contextvars
import re
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from ._agreed import Agreed, Using
from ._changes import has_objects
from ._codec import BYTES, Codec
from ._commands import Command
from ._context import Context
from ._errors import REFUSAL_PREFIX, Aborted, LossyWrite, Refusal
from ._generated import application_pb2 as pb
from ._migrations import Conversion
from ._relay import Channel, Job
from ._run import NOTHING, Run, encode

type Reply = str | bytes | None


@dataclass(frozen=True)
class Memory:
    snapshot: Callable[[], bytes]
    restore: Callable[[bytes], object]


@dataclass
class Handlers:
    commands: list[Command] = field(default_factory=list)
    # By the index of the container.
    codecs: dict[int, Codec[Any]] = field(default_factory=dict)
    # By the index of the migration, and whether it is the reverse.
    conversions: dict[tuple[int, bool], Conversion] = field(default_factory=dict)
    fallback: Callable[[Context, bytes], Reply] | None = None
    memory: Memory | None = None

    def perform(self, channel: Channel, job: Job) -> bytes:
        # Replicas reuse threads in different orders. So context variables, such as the precision of
        # `decimal`, must not reach the next job of the thread.
        variables = contextvars.Context()
        if isinstance(job, pb.Turn):
            return variables.run(self._execute, Run(channel, job))
        return variables.run(self._answer_memory, job)

    def _execute(self, run: Run) -> bytes:
        start = run.start
        try:
            with Using(Agreed(start.now_ms, start.seed)):
                outcome = self._call(Context(run, self._check_words), start)
        except Aborted:
            outcome = pb.Step()
        except BaseException as error:
            outcome = pb.Step(failure=_describe_exception(), failure_type=_failure_type(error))
        return run.end(outcome)

    def _call(self, ctx: Context, start: pb.Start) -> pb.Step:
        if start.HasField("batch"):
            conversion = self.conversions[start.batch.migration, start.batch.reverse]
            return pb.Step(converted=conversion.convert(ctx, start.batch))
        if start.HasField("sample"):
            return self._read_sample(start.sample)
        try:
            if start.HasField("command"):
                command = self.commands[start.command]
                if start.only_decodes:
                    command.decode(start)
                    return _reply(None)
                return _outcome(command, command.call(ctx, start))
            assert self.fallback is not None, "the host called a fallback that is not declared"
            return _reply(self.fallback(ctx, start.raw))
        except Refusal as refusal:
            return pb.Step(reply=f"{REFUSAL_PREFIX}{refusal}".encode(), refusal_code=refusal.code)

    def _read_sample(self, sample: pb.Sample) -> pb.Step:
        codec = self.codecs.get(sample.container, BYTES)
        if not sample.encodes_again:
            for entry in sample.entries:
                codec.decode(entry.value)
            return _reply(None)
        # A list of messages would be copied twice.
        step = pb.Step(converted=pb.Converted())
        add = step.converted.entries.add
        for entry in sample.entries:
            add().value = codec.encode_again(entry.value)
        return step

    def _check_words(self, words: Sequence[object]) -> None:
        if has_objects(words):
            for command in self.commands:
                if command.declared.usage.split()[0] == words[0]:
                    command.check_arguments(words[1:])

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


def _outcome(command: Command, value: object) -> pb.Step:
    if command.result is None:
        return _reply(value)
    try:
        return pb.Step(result=command.result.write_result(value))
    except ValueError:
        # A decorator may have written the annotated result as text.
        if command.is_decorated and isinstance(value, str | bytes):
            return _reply(value)
        raise


def _reply(reply: object) -> pb.Step:
    if reply is None:
        return pb.Step(reply=b"ok")
    if isinstance(reply, str):
        return pb.Step(text=reply)
    if isinstance(reply, bytes | bytearray):
        return pb.Step(data=bytes(reply))
    raise TypeError(
        f"a handler must return str, bytes or None, not {type(reply).__name__}, "
        "unless its result is annotated with that type"
    )


def _failure_type(error: BaseException) -> str:
    """The host passes it to the caller if it has at most 64 visible ASCII characters."""
    if isinstance(error, LossyWrite) and error.field:
        return f"LossyWrite({re.sub('[^!-~]', '?', error.field)[-52:]})"
    return type(error).__name__


def _describe_exception() -> str:
    return traceback.format_exc().rstrip().encode(errors="backslashreplace").decode()
