"""Runs `smrcloud` in the folder of one seed, and records each call in `commands.log`."""

import json
import os
import select
import shutil
import signal
import subprocess
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

from . import project
from .model.facts import Violation, require

# Above the command's own timeouts, whose errors say more.
_TIMEOUT_S = 400
_DOMAIN = "apps.example.org"


class Outcome(NamedTuple):
    code: int
    output: str
    errors: str


class Command:
    def __init__(self, program: Path, folder: Path) -> None:
        self._program, self._folder = program, folder
        self._log = (folder / "commands.log").open("a", buffering=1)
        (folder / "tmp").mkdir()
        # The user's own settings could lead to other services. All else passes, as the hunt's switch must.
        self._environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("SMRCLOUD_", "PYTHON"))
        } | {"SMRCLOUD_HOME": str(folder / "home"), "TMPDIR": str(folder / "tmp")}
        self._at: tuple[str, ...] = ()
        self._started: list[subprocess.Popen[str]] = []

    @property
    def is_offered(self) -> bool:
        return bool(self._at)

    def in_folder(self, folder: Path) -> Command:
        """The same program with another home and log, and without an offer."""
        return Command(self._program, folder)

    def use_own_offer(self) -> None:
        """Starts an offer on loopback. All later commands act there."""
        project.write_passphrase(self._folder)
        (self._folder / "archive.toml").write_text(project.ARCHIVE)
        flags = ("--dir", "offer", "--domain", _DOMAIN, "--archive", "archive.toml")
        server = self.start("serve", "--listen", "127.0.0.1:0", *flags)
        login = [str(self._program), "login", server["url"]]
        subprocess.run(
            login, input=server["token"].encode(), env=self._environment, stdout=self._log, check=True
        )
        self._at, self._started = ("--at", server["url"]), []

    def use_other_build(self) -> None:
        """All later commands run another build of the same program."""
        self._program = other_build(self._program, self._folder / f"smrcloud-{uuid4()}")

    def new_key(self, file: str) -> str:
        """Returns its public half."""
        at, self._at = self._at, ()
        try:
            return str(self.run("key", file)["public_key"])
        finally:
            self._at = at

    def stop_started(self) -> None:
        """Ends the commands of `start`. An offer continues."""
        while self._started:
            with self._started.pop() as process:
                process.kill()

    def run(self, *words: str) -> Any:
        """Returns the JSON of a command that must succeed."""
        return _result(words, self.attempt(*words))

    def require_refusal(self, advice: str, *words: str) -> None:
        """Runs a command that must fail with this text in its error."""
        code, output, errors = self.attempt(*words)
        said = " ".join((output + errors).split())
        require(code != 0 and advice in said, f"`smrcloud {' '.join(words)}` exited with {code}: {said}")

    def attempt(self, *words: str) -> Outcome:
        outcome = self._run_for(_TIMEOUT_S, words)
        require(outcome.code != -signal.SIGKILL, f"`smrcloud {' '.join(words)}` hangs: {outcome.errors}")
        return outcome

    def kill_after(self, delay_s: float, *words: str) -> bool:
        """Returns false if the command has succeeded earlier."""
        outcome = self._run_for(delay_s, words)
        if outcome.code == -signal.SIGKILL:
            return True
        _result(words, outcome)
        return False

    def start(self, *words: str) -> Any:
        """Returns the first line of a command that continues until the drill ends."""
        self._started.append(self._spawn(words, self._log.fileno()))
        output = self._started[-1].stdout
        assert output, "it is a pipe"
        if select.select([output], [], [], _TIMEOUT_S)[0] and (line := output.readline()):
            return json.loads(line)
        raise Violation(f"`smrcloud {' '.join(words)}` did not start; commands.log has its errors")

    def log(self, text: str) -> None:
        self._log.write(f"{datetime.now(UTC).isoformat(timespec='milliseconds')} {text}\n")

    def _run_for(self, limit_s: float, words: tuple[str, ...]) -> Outcome:
        began_s = time.monotonic()
        with self._spawn(words, subprocess.PIPE) as process:
            try:
                output, errors = process.communicate(timeout=limit_s)
            except subprocess.TimeoutExpired as timeout:
                process.kill()
                if process.wait() == -signal.SIGKILL:
                    # Its children may keep the pipes open.
                    output, errors = "", (timeout.stderr or b"").decode(errors="replace")
                else:
                    # It has exited just before the signal.
                    output, errors = process.communicate(timeout=_TIMEOUT_S)
        took_s = time.monotonic() - began_s
        self.log(f"exit {process.returncode} after {took_s:.1f} s: {errors}{' '.join(output.split())}")
        return Outcome(process.returncode, output, errors.strip())

    def _spawn(self, words: tuple[str, ...], errors: int) -> subprocess.Popen[str]:
        self.log(f"$ smrcloud {' '.join(words)}")
        return subprocess.Popen(
            [self._program, *words, *self._at, "--json"],
            cwd=self._folder,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            text=True,
        )


def other_build(executable: Path, to: Path) -> Path:
    """The system ignores bytes at the end of an executable."""
    to.unlink(missing_ok=True)
    shutil.copy(executable, to)
    with to.open("ab") as file:
        file.write(uuid4().bytes)
    return to


def _result(words: tuple[str, ...], outcome: Outcome) -> Any:
    require(outcome.code == 0, f"`smrcloud {' '.join(words)}` exited with {outcome.code}: {outcome.errors}")
    return json.loads(outcome.output)
