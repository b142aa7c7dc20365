"""Tests an application with `smrcloud try`, which runs it in two processes and compares them."""

import base64
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, overload

from ._codec import milliseconds
from ._errors import REFUSAL_PREFIX, Refusal
from ._values import read_value, write_value

__all__ = ["Anomaly", "Differences", "Fault", "Outcome", "Parked", "ReleaseRefused", "Service"]


_EXIT_WAIT_S = 30


class Service:
    """An application under test: `with Service(sys.executable, "clinic.py") as clinic`.

    It uses the `smrcloud` in $SMRCLOUD or on the PATH. The application's output goes to standard error.
    Every method raises `Differences` if the two processes did not do the same.
    """

    def __init__(self, *command: str | os.PathLike[str]) -> None:
        name = os.environ.get("SMRCLOUD") or "smrcloud"
        program = shutil.which(name)
        if program is None:
            raise FileNotFoundError(f"{name} was not found: put it on the PATH, or its path into SMRCLOUD")
        self._process = subprocess.Popen(
            [program, "try", "--json", "--", *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._input = self._process.stdin
        self._output = self._process.stdout
        self._woken: list[Outcome] = []
        self._parked: list[Parked] = []
        self._events: dict[str, list[str]] = {}
        self._interleaves = False

    def __enter__(self) -> Service:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def call(self, *words: str) -> str | None:
        """The reply, also that of a refusal, or None if the command waits. Raises `Fault` if it fails."""
        return self._call(f"!words {json.dumps(words)}").reply

    def call_raw(self, command: bytes) -> str | None:
        """As `call`, for the bytes of a command."""
        return self._call(f"!hex {command.hex()}").reply

    def call_together(self, *commands: Sequence[str]) -> list[Outcome]:
        """Runs commands side by side, each a list of words. Raises `Anomaly` if they interfere."""
        if any(isinstance(command, str) for command in commands):
            raise TypeError('each command is a list of words, such as ["take", "book"]')
        return self._exchange(f"!together {json.dumps(commands)}") if commands else []

    def interleave(self) -> None:
        """Also runs each later command beside itself and beside the last ones, on a copy of the state.

        From now on, every method raises `Anomaly` if commands interfere.
        """
        self._exchange("!interleave")
        self._interleaves = True

    @overload
    def command[T](self, verb: str, arguments: Mapping[str, object] = ..., *, result: type[T]) -> T: ...
    @overload
    def command(self, verb: str, arguments: Mapping[str, object] = ..., *, result: object = None) -> Any: ...
    def command(self, verb: str, arguments: Mapping[str, object] = {}, *, result: object = None) -> Any:
        """As `Client.command`. Gives None if the command waits, and raises `Fault` if it fails."""
        outcome = self._call(f"!named {_one_word(verb)} {write_value(dict(arguments))}")
        if outcome.refused:
            raise Refusal(_reason(outcome), code=outcome.refusal_code)
        return None if outcome.reply is None else read_value(outcome.reply, result)

    def release(self, *arguments: str) -> None:
        """Releases the application with these further arguments: its trial, and its migrations or reverses.

        Raises `ReleaseRefused` if the current version stays.
        """
        outcome = self._call(" ".join(["!release", *map(_one_word, arguments)]))
        if outcome.refused:
            raise ReleaseRefused(_reason(outcome))

    def pass_time(self, duration: timedelta) -> None:
        """Lets agreed time pass, for timers and timeouts."""
        self._exchange(f"!pass {milliseconds(duration)}")

    def as_client(self, number: int) -> None:
        """Later commands come from this client, from 0 to 255."""
        self._exchange(f"!as {number:d}")

    def as_user(self, name: str, *, roles: Sequence[str] = (), claims: Mapping[str, object] = {}) -> bytes:
        """Later commands come from this user, so `allow` applies to them. Returns the user's id."""
        if isinstance(roles, str):
            raise TypeError(f"roles are a list, such as [{roles!r}]")
        user = write_value({"name": name, "roles": list(roles), "claims": dict(claims)})
        return bytes.fromhex(self._report(f"!user {user}")["caller"])

    def as_anonymous(self, number: int = 0) -> bytes:
        """Later commands come from this visitor without a login, from 0 to 255. Returns its `ctx.caller`."""
        return bytes.fromhex(self._report(f"!anonymous {number:d}")["caller"])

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

    @overload
    def events[T](self, stream: str, event: type[T]) -> list[T]: ...
    @overload
    def events(self, stream: str, event: object = None) -> list[Any]: ...
    def events(self, stream: str, event: object = None) -> list[Any]:
        """The values that commands appended to `stream` since the last call for it, as the type `event`."""
        return [read_value(text, event) for text in self._events.pop(stream, [])]

    def close(self) -> None:
        """Ends the processes."""
        with suppress(BrokenPipeError):
            self._input.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_EXIT_WAIT_S)
        self._process.kill()
        self._process.wait()
        self._output.close()

    def _call(self, line: str) -> Outcome:
        [outcome] = self._exchange(line)
        if outcome.fault is not None:
            raise Fault(outcome.fault)
        return outcome

    def _exchange(self, line: str) -> list[Outcome]:
        report = self._report(line)
        return [_outcome(each) for each in [*report["beside"], report]]

    def _report(self, line: str) -> Any:
        with suppress(BrokenPipeError):
            self._input.write(f"{line}\n".encode())
            self._input.flush()
        answer = self._output.readline()
        if not answer:
            raise RuntimeError(f"`smrcloud try` ended with code {self._process.wait()}; see standard error")
        report = json.loads(answer)
        self._woken += map(_outcome, report["woken"])
        for each in report["parked"]:
            self._parked.append(Parked(each["name"], each["command"], each["reason"]))
        for each in report["events"]:
            self._events.setdefault(each["stream"], []).append(each["json"])
        if report["differences"]:
            raise Differences("\n".join(report["differences"]))
        if self._interleaves or report["beside"]:
            sys.stderr.writelines(f"{doubt}\n" for doubt in report["undecided"])
            if report["anomalies"]:
                raise Anomaly("\n".join(each["message"] for each in report["anomalies"]))
        return report


def _outcome(reported: Mapping[str, Any]) -> Outcome:
    data = reported["reply_base64"]
    reply = None if data is None else base64.b64decode(data).decode(errors="surrogateescape")
    return Outcome(reply, reported["fault"], reported["refused"], reported["refusal_code"])


def _reason(refused: Outcome) -> str:
    return (refused.reply or "").removeprefix(REFUSAL_PREFIX)


def _one_word(text: str) -> str:
    if text.split() != [text]:
        raise ValueError(f"a verb or an argument of a release must be one word, not {text!r}")
    return text


@dataclass(frozen=True)
class Outcome:
    """The end of a command: a reply or a fault. A command that waits has neither."""

    # `reply.encode(errors="surrogateescape")` gives its bytes.
    reply: str | None
    fault: str | None = None
    refused: bool = False
    refusal_code: str | None = None


@dataclass(frozen=True)
class Parked:
    """A timer or a further command that has failed. Only a timer from `set_timer` has a name."""

    name: str | None
    command: str
    reason: str


class Differences(AssertionError):
    """The application is not deterministic. The text has a line for each difference."""


class Anomaly(AssertionError):
    """Commands that ran side by side lost an update or deadlocked. The text has a line for each case."""


class Fault(Exception):
    """The application failed at a command, or broke a rule."""


class ReleaseRefused(Exception):
    """The trial or a migration failed. The state and the version are unchanged."""
