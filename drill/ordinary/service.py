"""One program under one protocol: commands, a migration, more commands, and the death of all replicas."""

import itertools
import json
import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

from smrcloud.client import Client

from life import project, replicas
from life.checks import stable_slot
from life.command import Command
from life.model.facts import require
from life.model.health import verify_no_masked_fault
from life.project import DESCRIPTION, NAME

_CALLERS = 16
_DEADLINE_S = 180
# The agreed time is that of a slot, so it may be a little behind the clock.
_CLOCK_LAG_S = 60


def _python(folder: Path) -> list[str]:
    project.create(folder)
    shutil.copy(Path(__file__).with_name("orders.py"), folder)
    return ["venv/bin/python", "orders.py"]


def _typescript(folder: Path) -> list[str]:
    project.create_for_node(folder, "orders.js")
    return ["node", "orders.js"]


LANGUAGES = {"python": _python, "typescript": _typescript}


class Orders:
    def __init__(self, program: Path, folder: Path, *, language: str, protocol: str) -> None:
        self._command, self._folder, self._protocol = Command(program, folder), folder, protocol
        self._words = LANGUAGES[language](folder)
        self._began_s = time.time()
        self._release(1)
        gateway = self._command.start("gateway", NAME, "--listen", "127.0.0.1:0")
        self._client = Client(f"http://{gateway['listen']}", deadline=timedelta(seconds=_DEADLINE_S))

    def run(self, commands: int) -> None:
        early = self._place(commands // 2)
        self._checkpoint_forms()
        self._release(2)
        late = self._place(commands // 4)
        members = self._checkpoint_forms()
        # No checkpoint is asked for after these, so the replicas have to execute some of them again.
        late += self._place(commands - len(early) - len(late))
        self._healthy_replicas()
        for replica in members:
            replicas.send(replica["pid"], signal.SIGKILL)
        replies = {order["id"]: order for order in early + late}
        require(len(replies) == commands, f"{commands} commands returned {len(replies)} different ids")
        _wait("a timer has not fired", lambda: all("shipped" in row for row in self._rows().values()))
        self._verify_rows(replies, migrated={order["id"] for order in early})
        self._verify_events(replies)
        self._checkpoint_forms()

    def _release(self, version: int) -> None:
        project.describe_command(self._folder, [*self._words, str(version)], self._protocol)
        self._command.run("apply", DESCRIPTION)

    def _place(self, count: int) -> list[Any]:
        with ThreadPoolExecutor(_CALLERS) as pool:
            return list(map(json.loads, pool.map(self._client.call, ["place"] * count)))

    def _healthy_replicas(self) -> Any:
        _wait("`status --check` fails", lambda: self._command.attempt("status", NAME, "--check").code == 0)
        status, logs = (
            self._command.run("status", NAME),
            self._command.attempt("logs", NAME, "--lines", "500"),
        )
        require(logs.code == 0, f"`logs` exited with {logs.code}: {logs.errors}")
        verify_no_masked_fault(status, logs.output)
        return status["replicas"]

    def _checkpoint_forms(self) -> Any:
        """`inspect` asks for one. Returns the replicas."""
        members = self._healthy_replicas()
        slot = self._command.run("inspect", NAME)["slot"]
        _wait(
            f"a replica has no stable checkpoint of slot {slot}",
            lambda: all(stable_slot(each) >= slot for each in self._command.run("status", NAME)["replicas"]),
        )
        return members

    def _rows(self) -> dict[str, Any]:
        rows: dict[str, Any] = {}
        while page := json.loads(self._client.call("page", max(rows, default="") + "!")):
            rows.update(page)
        return rows

    def _verify_rows(self, replies: dict[str, Any], migrated: set[str]) -> None:
        rows = self._rows()
        for key in {*replies, *rows}:
            row, reply = rows.get(key, {}), replies.get(key)
            require(row.get("order") == reply, f"the reply was {reply}, but the row is {row}")
            require(("migrated" in row) == (key in migrated), f"the migration is wrong in {row}")
        stamps = [stamp for row in rows.values() for stamp in row.values()]
        require(len({stamp["id"] for stamp in stamps}) == len(stamps), "an id was drawn twice")
        for stamp in stamps:
            require(
                self._began_s - _CLOCK_LAG_S < stamp["seconds"] <= time.time(), f"{stamp} has a wrong time"
            )

    def _verify_events(self, replies: dict[str, Any]) -> None:
        # A further event ends the reading also if earlier ones are missing.
        [last] = self._place(1)
        with self._client.subscribe("placed", start="oldest") as events:
            values = (None if event.gap else event.value for event in events)
            found = list(itertools.takewhile(lambda value: value != last, values))
        by_id = {value["id"]: value for value in found if value}
        require(len(found) == len(replies) and by_id == replies, "the events differ from the replies")


def _wait(problem: str, is_solved: Callable[[], bool]) -> None:
    began_s = time.monotonic()
    while not is_solved():
        require(time.monotonic() - began_s < _DEADLINE_S, f"after {_DEADLINE_S} s, {problem}")
        time.sleep(0.5)
