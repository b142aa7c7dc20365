"""Tests an application with `smrcloud try`, which runs it in two processes and compares them."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, TypeVar, overload

from ._codec import milliseconds
from ._errors import REFUSAL_PREFIX, Refusal
from ._values import read_value, write_value

__all__ = ["Differences", "Fault", "Outcome", "Parked", "ReleaseRefused", "Service"]

_T = TypeVar("_T")

_EXIT_WAIT_S = 30


class Service:
    """An application under test: `with Service(sys.executable, "clinic.py") as clinic`.

    It uses the `smrcloud` in $SMRCLOUD or on the PATH. The application's output goes to standard error.
    Every method raises `Differences` if the two processes did not do the same.

    The application has the rules of the project's description, or all rules without one. `deterministic` and
    `strict` override them.
    """

    def __init__(
        self, *command: str | os.PathLike[str], deterministic: bool | None = None, strict: bool | None = None
    ) -> None:
        name = os.environ.get("SMRCLOUD") or "smrcloud"
        program = shutil.which(name)
        if program is None:
            raise FileNotFoundError(f"{name} was not found: put it on the PATH, or its path into SMRCLOUD")
        rules = {"deterministic": deterministic, "strict": strict}
        flags = [f"--{rule}={json.dumps(is_on)}" for rule, is_on in rules.items() if is_on is not None]
        self._process = subprocess.Popen(
            [program, "try", "--json", *flags, "--", *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._input = self._process.stdin
        self._output = self._process.stdout
        self._woken: list[Outcome] = []
        self._parked: list[Parked] = []

    def __enter__(self) -> Service:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def call(self, *words: str) -> str | None:
        """The reply, also that of a refusal, or None if the command waits. Raises `Fault` if it fails."""
        return self._call(f"!words {json.dumps(words)}")

    def call_raw(self, command: bytes) -> str | None:
        """As `call`, for the bytes of a command."""
        return self._call(f"!hex {command.hex()}")

    @overload
    def command(self, verb: str, arguments: Mapping[str, object] = ..., *, result: type[_T]) -> _T: ...
    @overload
    def command(self, verb: str, arguments: Mapping[str, object] = ..., *, result: object = None) -> Any: ...
    def command(self, verb: str, arguments: Mapping[str, object] = {}, *, result: object = None) -> Any:
        """As `Client.command`. Gives None if the command waits, and raises `Fault` if it fails."""
        reply = self._call(f"!named {_one_word(verb)} {write_value(dict(arguments))}")
        if reply is not None and reply.startswith(REFUSAL_PREFIX):
            raise Refusal(reply.removeprefix(REFUSAL_PREFIX))
        return None if reply is None else read_value(reply, result)

    def release(self, *arguments: str) -> None:
        """Releases the application with these further arguments: its trial, and its migrations or reverses.

        Raises `ReleaseRefused` if the current version stays.
        """
        reply = self._call(" ".join(["!release", *map(_one_word, arguments)])) or ""
        if reply.startswith(REFUSAL_PREFIX):
            raise ReleaseRefused(reply.removeprefix(REFUSAL_PREFIX))

    def pass_time(self, duration: timedelta) -> None:
        """Lets agreed time pass, for timers and timeouts."""
        self._exchange(f"!pass {milliseconds(duration)}")

    def as_client(self, number: int) -> None:
        """Later commands come from this client, from 0 to 255."""
        self._exchange(f"!as {number:d}")

    def restore(self) -> None:
        """Takes a checkpoint, and restores it in new processes."""
        self._exchange("!restore")

    def woken(self) -> list[Outcome]:
        """The outcomes of the waiting commands that ended since the last call of this method."""
        woken, self._woken = self._woken, []
        return woken

    def parked(self) -> list[Parked]:
        """The timers and further commands that ended with a fault since the last call of this method."""
        parked, self._parked = self._parked, []
        return parked

    def close(self) -> None:
        """Ends the processes."""
        with suppress(BrokenPipeError):
            self._input.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_EXIT_WAIT_S)
        self._process.kill()
        self._process.wait()
        self._output.close()

    def _call(self, line: str) -> str | None:
        outcome = self._exchange(line)
        if outcome.fault is not None:
            raise Fault(outcome.fault)
        return outcome.reply

    def _exchange(self, line: str) -> Outcome:
        with suppress(BrokenPipeError):
            self._input.write(f"{line}\n".encode())
            self._input.flush()
        answer = self._output.readline()
        if not answer:
            raise RuntimeError(f"`smrcloud try` ended with code {self._process.wait()}; see standard error")
        report = json.loads(answer)
        self._woken += (Outcome(each["reply"], each["fault"]) for each in report["woken"])
        # SMRCloud 0.3.0 parks nothing.
        for each in report.get("parked", ()):
            self._parked.append(Parked(each["name"], each["command"], each["reason"]))
        if report["differences"]:
            raise Differences("\n".join(report["differences"]))
        return Outcome(report["reply"], report["fault"])


def _one_word(text: str) -> str:
    if text.split() != [text]:
        raise ValueError(f"a verb or an argument of a release must be one word, not {text!r}")
    return text


@dataclass(frozen=True)
class Outcome:
    """The end of a command: a reply or a fault."""

    reply: str | None
    fault: str | None = None


@dataclass(frozen=True)
class Parked:
    """A timer or a further command that has failed. Only a timer from `set_timer` has a name."""

    name: str | None
    command: str
    reason: str


class Differences(AssertionError):
    """The application is not deterministic. The text has a line for each difference."""


class Fault(Exception):
    """The application failed at a command, or broke a rule."""


class ReleaseRefused(Exception):
    """The trial or a migration failed. The state and the version are unchanged."""
