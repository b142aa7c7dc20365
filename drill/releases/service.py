"""One program under one protocol, whose clients book slots while it changes."""

import json
import os
import random
import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from threading import Barrier, Event
from typing import Any
from uuid import uuid4

from smrcloud.client import Client

from life import project
from life.command import Command, other_build
from life.model.facts import require
from life.model.health import verify_no_masked_fault
from life.project import DESCRIPTION, NAME

LANGUAGES = ("python", "typescript", "rust")

_DEADLINE_S = 90
_ROWS_OF_PART = 10_000
# After an operation, the replicas still write its checkpoint, or finish it by themselves.
_AFTERMATH_S = 3
_LOGGED_S = 0.3


class Slots:
    def __init__(self, program: Path, folder: Path, *, language: str, protocol: str) -> None:
        folder.mkdir()
        self._program, self._folder, self._language, self._protocol = program, folder, language, protocol
        self._command = Command(other_build(program, folder / "smrcloud"), folder)
        self._parts, self._rows, self._release_s = 0, 0, 0.0
        if language == "python":
            project.create(folder)
            shutil.copy(Path(__file__).with_name("slots.py"), folder)
        elif language == "typescript":
            project.create_for_node(folder, "slots.js")
        self.release()
        gateway = self._command.start("gateway", NAME, "--listen", "127.0.0.1:0")
        self._client = Client(f"http://{gateway['listen']}", deadline=timedelta(seconds=_DEADLINE_S))

    def fill(self, megabytes: int) -> None:
        for part in range(megabytes):
            self._client.call("fill", str(part))
        self._parts, self._rows = megabytes, megabytes * _ROWS_OF_PART
        # Each of the two checkpoints on disk gets all rows once. That cost belongs to no later operation.
        for _ in range(2):
            self._book()
            self._rows += 1
            self._command.run("inspect", NAME)
        time.sleep(_AFTERMATH_S)

    def longest_wait_s(self, operation: Callable[[Slots], None], clients: int) -> float:
        served, stop = Barrier(clients + 1, timeout=_DEADLINE_S), Event()
        with ThreadPoolExecutor(clients) as pool:
            booking = [pool.submit(self._book_until, served, stop) for _ in range(clients)]
            try:
                served.wait()
                operation(self)
                time.sleep(_AFTERMATH_S)
            finally:
                stop.set()
        waits_s = [wait_s for client in booking for wait_s in client.result()]
        self._rows += clients + len(waits_s)
        verify_no_masked_fault(
            self._command.run("status", NAME), self._command.attempt("logs", NAME, "--lines", "500").output
        )
        return max(waits_s)

    def idle(self) -> None:
        time.sleep(self._release_s)

    def release(self) -> None:
        self._describe("plain")
        began_s = time.monotonic()
        self._command.run("apply", DESCRIPTION)
        self._release_s = time.monotonic() - began_s

    def convert(self) -> None:
        self._describe("converted")
        self._command.run("apply", DESCRIPTION)

    def roll_back(self) -> None:
        self._command.run("rollback", NAME)

    def upgrade(self) -> None:
        other_build(self._program, self._folder / "smrcloud")
        self._command.run("apply", DESCRIPTION)

    def interrupt(self) -> None:
        """Kills the supervisor and a release, in whose second half the replicas get its order."""
        self._describe("plain")
        record = json.loads((self._folder / "home/services" / NAME / "service.json").read_text())
        os.kill(record["watcher"]["pid"], signal.SIGKILL)
        self._command.kill_after(self._release_s * random.uniform(0.5, 1), "apply", DESCRIPTION)
        time.sleep(2 * _AFTERMATH_S)
        self._command.run("apply", DESCRIPTION)

    def back_up(self) -> None:
        self._command.run("backup", NAME, uuid4().hex)

    def kill_primary(self) -> None:
        os.kill(self._primary()["pid"], signal.SIGKILL)

    def freeze_primary(self) -> None:
        pid = self._primary()["pid"]
        os.kill(pid, signal.SIGSTOP)
        time.sleep(_AFTERMATH_S)
        os.kill(pid, signal.SIGCONT)

    def replace(self) -> None:
        self._command.run("replace", NAME, str(self._primary()["id"]))

    def verify_rows(self) -> None:
        prefixes = (f"{part}/0{thousand}" for part in range(self._parts) for thousand in range(10))
        rows = sum(int(self._client.call("count", prefix)) for prefix in prefixes)
        require(rows == self._rows, f"{rows} of {self._rows} rows have the form of the running version")

    def stop(self) -> None:
        self._command.run("down", NAME)

    def _primary(self) -> Any:
        """Waits until the service has recovered from the previous operation."""
        ends_s = time.monotonic() + _DEADLINE_S
        while (status := self._command.run("status", NAME))["group"]["verdict"] != "healthy":
            require(time.monotonic() < ends_s, "the service does not become healthy")
            time.sleep(0.5)
        return next(replica for replica in status["replicas"] if replica["primary"])

    def _describe(self, form: str) -> None:
        if self._language == "rust":
            example = self._program.parent / "examples/careless"
            require(example.exists(), f"{example} is missing; build it with `--example careless`")
            application = f'program = "{other_build(example, self._folder / "careless")}"'
        else:
            words = ["venv/bin/python", "slots.py"] if self._language == "python" else ["node", "slots.js"]
            application = f"command = {json.dumps([*words, form, uuid4().hex])}"
        project.describe_application(self._folder, application, self._protocol)

    def _book_until(self, served: Barrier, stop: Event) -> list[float]:
        self._book()
        served.wait()
        waits_s = []
        while not stop.is_set():
            waits_s.append(self._book())
        return waits_s

    def _book(self) -> float:
        """Writes to a random page. Returns the wait."""
        slot = f"{random.randrange(self._parts)}/{random.randrange(_ROWS_OF_PART):05}/{uuid4().hex}"
        began_s = time.monotonic()
        reply = self._client.call("book", slot, "Ann")
        wait_s = time.monotonic() - began_s
        require(reply == "ok", f"the booking of a new slot got `{reply}`, so it ran twice")
        if wait_s > _LOGGED_S:
            self._command.log(f"a call took {wait_s:.2f} s")
        return wait_s
