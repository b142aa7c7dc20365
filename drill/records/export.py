"""Measures the speed and the memory of `export` and `inspect`, for a service and for its backup."""

import argparse
import json
import os
import shutil
import subprocess
import tempfile
import time
from datetime import timedelta
from pathlib import Path
from typing import Any, NamedTuple

from smrcloud.client import Client

from life import project
from life.command import Command
from life.model.facts import require
from life.project import DESCRIPTION, NAME

from . import PROGRAM

_MEMORY_MIB_MAX = 256
_BACKUP = "ward.backup"
_APPLICATION = 'command = ["venv/bin/python", "export_ward.py"]'


class _Run(NamedTuple):
    result: Any
    took_s: float
    peak_mib: int


def main() -> None:
    parser = argparse.ArgumentParser(prog="drill/run records export", description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000, help="each tenth has a timer")
    parser.add_argument("--note-bytes", type=int, default=40, help="of each row")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="export-") as name:
        folder = Path(name)
        command = Command(PROGRAM, folder)
        project.create(folder)
        shutil.copy(Path(__file__).with_name("export_ward.py"), folder)
        project.describe_application(folder, _APPLICATION, "paxos")
        try:
            command.run("apply", DESCRIPTION)
            _fill(command, rows=options.rows, note_bytes=options.note_bytes)
            command.run("backup", NAME, _BACKUP)
            for source in (NAME, _BACKUP):
                _measure(PROGRAM, folder, source, options.rows)
        finally:
            command.stop_started()
            command.attempt("down", NAME)


def _fill(command: Command, *, rows: int, note_bytes: int) -> None:
    gateway = command.start("gateway", NAME, "--listen", "127.0.0.1:0")
    client = Client(f"http://{gateway['listen']}", deadline=timedelta(seconds=90))
    step = max(1, 500_000 // (note_bytes + 200))
    for first in range(0, rows, step):
        reply = client.call("fill", str(first), str(min(rows, first + step)), str(note_bytes))
        require(reply == "ok", f"`fill` got `{reply}`")


def _measure(program: Path, folder: Path, source: str, rows: int) -> None:
    with_timers = rows + len(range(0, rows, 10))
    for form, expected in (("jsonl", with_timers), ("csv", rows), ("sql", with_timers)):
        run = _run(program, folder, "export", source, "--format", form, "--output", os.devnull)
        require(run.result["rows"] == expected, f"{run.result['rows']} of {expected} rows were exported")
        megabytes = run.result["bytes"] / 1e6
        print(f"export {source} {form}: {megabytes:.0f} MB, {megabytes / run.took_s:.0f} MB/s, {_cost(run)}")
    key, name = f"p{rows // 2:08}", f"Zoë {rows // 2}"
    for flags in (("--key", key), ("--prefix", key), ("--index", "by_name", "--key", name)):
        run = _run(program, folder, "inspect", source, "patients", *flags)
        require(run.result["entries"]["total"] == 1, f"{flags} do not select one row")
        print(f"inspect {source} {flags[0]}: {_cost(run)}")


def _run(program: Path, folder: Path, *words: str) -> _Run:
    environment, began_s = {"SMRCLOUD_HOME": str(folder / "home")}, time.monotonic()
    with subprocess.Popen(
        [program, *words, "--json"], cwd=folder, env=environment, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout, "it is a pipe"
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    peak_mib = usage.ru_maxrss >> 10
    require(status == 0 and peak_mib <= _MEMORY_MIB_MAX, f"{words}: status {status}, {peak_mib} MiB")
    return _Run(json.loads(output), time.monotonic() - began_s, peak_mib)


def _cost(run: _Run) -> str:
    return f"{run.took_s:.2f} s, {run.peak_mib} MiB"


if __name__ == "__main__":
    main()
