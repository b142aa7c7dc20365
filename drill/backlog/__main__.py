"""Lets many timers become due at once, and times the calls of another caller."""

import argparse
import json
import os
import shutil
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple

from smrcloud.client import Client

from life import keeper, project
from life.command import Command
from life.model.facts import require
from life.project import DESCRIPTION, NAME

_WAIT_S_MAX = 0.5
_TIMERS_PER_CALL = 1000


class Result(NamedTuple):
    timers_per_s: int
    calls: int
    median_wait_s: float
    longest_wait_s: float
    view_changes: int
    # Of `smrcloud timers cancel` for the remaining timers.
    cancel_s: float
    cancel_longest_wait_s: float
    cancel_view_changes: int

    def passes(self) -> bool:
        keeps_view = self.view_changes == self.cancel_view_changes == 0
        wait_s = max(self.longest_wait_s, self.cancel_longest_wait_s)
        return keeps_view and self.timers_per_s > 0 and wait_s <= _WAIT_S_MAX


def main() -> int:
    parser = argparse.ArgumentParser(prog="drill/run backlog", description=__doc__)
    parser.add_argument("--timers", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=60, help="longest time of each measurement")
    parser.add_argument("--against", nargs="+", default=["crash", "byzantine"])
    with tempfile.TemporaryDirectory() as name:
        keeper.keep(partial(_measure_all, Path(name), parser.parse_args()))
        return 0 if (Path(name) / "passed").exists() else 1


def _measure_all(root: Path, options: argparse.Namespace) -> None:
    passes = True
    for against in options.against:
        command = _deploy(root / against, against)
        client = Client(f"http://{command.start('gateway', NAME, '--listen', '127.0.0.1:0')['listen']}")
        for verb in ("quick", "slow"):
            result = _measure(command, client, verb, options)
            case = {"against": against, "verb": verb}
            print(json.dumps(case | result._asdict() | {"passes": result.passes()}), flush=True)
            passes &= result.passes()
        command.run("down", NAME, "--erase")
    if passes:
        (root / "passed").touch()


def _deploy(folder: Path, against: str) -> Command:
    folder.mkdir()
    project.create(folder)
    shutil.copy(Path(__file__).with_name("application.py"), folder)
    (folder / DESCRIPTION).write_text(f"""\
name = "{NAME}"

[application]
command = ["venv/bin/python", "application.py"]
fuzz = "off"

[wish]
faults = 1
against = "{against}"
""")
    program = os.environ.get("SMRCLOUD", "smrcloud")
    command = Command(Path(shutil.which(program) or program).absolute(), folder)
    command.run("apply", DESCRIPTION)
    return command


def _measure(command: Command, client: Client, verb: str, options: argparse.Namespace) -> Result:
    def plan(first: int, due_s: float) -> None:
        count = min(_TIMERS_PER_CALL, options.timers - first)
        client.call("plan", verb, str(first), str(count), str(int(due_s * 1000)))

    def view() -> int:
        return max(int(replica["view"]) for replica in command.run("status", NAME)["replicas"])

    before, view_before, began_s = int(client.call("progress")), view(), time.time()
    # This call shows how long all will take. Its timers are replaced.
    plan(0, began_s + 3600)
    due_s = time.time() + 2 + 2 * (time.time() - began_s) * options.timers / _TIMERS_PER_CALL
    for first in range(0, options.timers, _TIMERS_PER_CALL):
        plan(first, due_s)
    require(time.time() < due_s, "the first timers were due before the last ones were set")
    time.sleep(max(0, due_s - time.time()))
    waits_s, ran = [], 0
    while ran < options.timers and time.time() < due_s + options.seconds:
        # Both are timed, so that no pause falls between two measurements.
        for call in ("visit", "progress"):
            began_s = time.monotonic()
            reply = client.call(call)
            waits_s.append(round(time.monotonic() - began_s, 3))
        ran = int(reply) - before
    rate, view_after, ended_s = int(ran / (time.time() - due_s)), view(), time.time()
    cancel_wait_s = _cancel(command, client, verb)
    cancel = round(time.time() - ended_s, 1), cancel_wait_s, view() - view_after
    require(not command.run("timers", NAME)["total"], "timers are left after all were cancelled")
    median_s = statistics.median_high(waits_s)
    return Result(rate, len(waits_s), median_s, max(waits_s), view_after - view_before, *cancel)


def _cancel(command: Command, client: Client, verb: str) -> float:
    """Returns the longest wait of another caller meanwhile."""
    longest_s = 0.0
    with ThreadPoolExecutor() as pool:
        cancelling = pool.submit(command.run, "timers", NAME, "cancel", "--verb", verb)
        while not cancelling.done():
            began_s = time.monotonic()
            client.call("visit")
            longest_s = max(longest_s, time.monotonic() - began_s)
    cancelling.result()
    return round(longest_s, 3)


sys.exit(main())
