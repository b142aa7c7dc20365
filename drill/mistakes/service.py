"""One careless program under one protocol, with a client that makes mistakes and others that book."""

import json
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from http.client import HTTPConnection
from pathlib import Path
from threading import Barrier, Event
from typing import Any, NamedTuple
from uuid import uuid4

from smrcloud.client import Client

from life import project
from life.command import Command
from life.model.facts import require
from life.project import DESCRIPTION, NAME

_DEADLINE_S = 90


def _python(folder: Path, program: Path) -> str:
    project.create(folder)
    shutil.copy(Path(__file__).with_name("careless.py"), folder)
    return 'command = ["venv/bin/python", "careless.py"]'


def _go(folder: Path, program: Path) -> str:
    tools = Path(__file__).parents[2] / "sdk/go/tools"
    subprocess.run(["go", "build", "-o", str(folder / "careless"), "./careless"], cwd=tools, check=True)
    return 'command = ["./careless"]'


def _rust(folder: Path, program: Path) -> str:
    example = program.parent / "examples/careless"
    require(example.exists(), f"{example} is missing; build it with `--example careless`")
    return f'program = "{example}"'


LANGUAGES = {"go": _go, "python": _python, "rust": _rust}


class Mistake(NamedTuple):
    verb: str
    commands: int
    # A part of the culprit's fault.
    fault: str
    wait_s_max: float


class Result(NamedTuple):
    calls: int
    longest_wait_s: float
    view_changes: int
    passes: bool


class Careless:
    def __init__(self, program: Path, folder: Path, *, language: str, protocol: str) -> None:
        folder.mkdir()
        project.describe_application(folder, LANGUAGES[language](folder, program), protocol)
        self._command = Command(program, folder)
        self._command.run("apply", DESCRIPTION)
        # The hanging commands would fill the sessions of a shared gateway.
        self._careless, careful = (
            self._command.start("gateway", NAME, "--listen", "127.0.0.1:0")["listen"] for _ in range(2)
        )
        self._client = Client(f"http://{careful}", deadline=timedelta(seconds=_DEADLINE_S))

    def fill(self, megabytes: int) -> None:
        for part in range(megabytes):
            self._client.call("fill", str(part))
        self._command.run("inspect", NAME)

    def measure(self, mistake: Mistake, clients: int) -> Result:
        view, served, stop = self._view(), Barrier(clients + 1, timeout=_DEADLINE_S), Event()
        with ThreadPoolExecutor(clients) as pool:
            booking = [pool.submit(self._book, served, stop) for _ in range(clients)]
            try:
                served.wait()
                self._make(mistake)
            finally:
                stop.set()
        waits_s = [wait_s for client in booking for wait_s in client.result()]
        # It needs a checkpoint, and so equal states.
        self._command.run("inspect", NAME)
        longest_s = max(waits_s)
        return Result(len(waits_s), round(longest_s, 2), self._view() - view, longest_s <= mistake.wait_s_max)

    def stop(self) -> None:
        self._command.run("down", NAME)

    def _view(self) -> int:
        return max(int(replica.get("view") or 0) for replica in self._command.run("status", NAME)["replicas"])

    def _book(self, served: Barrier, stop: Event) -> list[float]:
        self._client.call("who", "first")
        served.wait()
        waits_s = []
        while not stop.is_set():
            began_s = time.monotonic()
            reply = self._client.call("book", uuid4().hex, "Ann")
            waits_s.append(time.monotonic() - began_s)
            require(reply == "ok", f"the booking of a new slot got `{reply}`, so it ran twice")
        return waits_s

    def _make(self, mistake: Mistake) -> None:
        slots = [uuid4().hex for _ in range(mistake.commands)]
        connections = [self._send(mistake.verb, slot) for slot in slots]
        answers = list(map(_answer, connections))
        others = [it for it in answers if mistake.fault not in it.get("error", "")]
        require(len(others) < len(answers), f"no `{mistake.verb}` got its fault: {answers[0]}")
        for it in others:
            is_refused = it.get("code") == "busy" or "quarantine" in it.get("error", "")
            require(is_refused, f"`{mistake.verb}` got {it}")
        require(self._client.call("who", slots[0]) == "free", f"`{mistake.verb}` has left a trace")

    def _send(self, *words: str) -> HTTPConnection:
        """The SDK's client would need a thread for each call, and repeat it during the quarantine."""
        connection = HTTPConnection(self._careless, timeout=2 * _DEADLINE_S)
        body = json.dumps({"words": words, "deadline_ms": 1000 * _DEADLINE_S})
        connection.request("POST", "/v1/call", body, {"Content-Type": "application/json"})
        return connection


def _answer(connection: HTTPConnection) -> Any:
    with closing(connection):
        return json.load(connection.getresponse())
