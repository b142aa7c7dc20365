"""Measures `import` into a Python program with a unique index, and compares what `export` returns."""

import argparse
import csv
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from pathlib import Path

from life import project
from life.command import Command
from life.model.facts import require
from life.project import DESCRIPTION, NAME

from . import PROGRAM

_MEMORY_MIB_MAX = 256
_VISITS_MAX = 20_000
_APPLICATION = f"command = {json.dumps([sys.executable, 'imports_ward.py'])}"
_TABLE = ("--table", "patients")

_Row = tuple[str, dict[str, object]]


def main() -> None:
    parser = argparse.ArgumentParser(prog="drill/run records imports", description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument(
        "--once", action="store_true", help="import only the CSV file; halves the replicas' memory"
    )
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="import-") as name:
        folder = Path(name)
        command = Command(PROGRAM, folder)
        shutil.copy(Path(__file__).with_name("imports_ward.py"), folder)
        project.describe_application(folder, _APPLICATION, "paxos", settings='state_bytes_max = "4 GiB"')
        try:
            command.run("apply", DESCRIPTION)
            _measure(PROGRAM, folder, options.rows, once=options.once)
        finally:
            command.attempt("down", NAME)


def _measure(program: Path, folder: Path, rows: int, *, once: bool) -> None:
    _, first = next(_patients(1))
    _write(folder / "in.csv", ["key", *first], ([key, *value.values()] for key, value in _patients(rows)))
    expected = _digest(_patients(rows))
    for file in ["in.csv"] if once else ["in.csv", "in.csv.jsonl"]:
        _run(program, folder, rows, "import", NAME, file, *_TABLE, "--replace", "--no-counter")
        _run(program, folder, rows, "export", NAME, *_TABLE, "--output", f"{file}.jsonl")
        with (folder / f"{file}.jsonl").open(encoding="utf-8") as lines:
            found = _digest((row["key"], row["value"]) for row in map(json.loads, lines))
        require(found == expected, f"the export differs from {file}")
        print(f"all {rows} rows are equal")
    if not once:
        visits = min(rows, _VISITS_MAX)
        _write(
            folder / "visits.csv", ["number", "day"], ([number + 1, "2024-01-31"] for number in range(visits))
        )
        _run(program, folder, visits, "import", NAME, "visits.csv", "--via", "visit")


def _patients(rows: int) -> Iterator[_Row]:
    """The keys ascend, as in the dump of a database. The indexed field is scattered."""
    for number in range(rows):
        born, insurance = date(1930, 1, 1) + timedelta(number % 30_000), number * 2_654_435_761 % 2**32
        named = {"name": f"Zoë {number}, née Doe", "born": born.isoformat(), "insurance": f"{insurance:010}"}
        yield f"p{number:08}", {**named, "weight": 40.25 + number % 80, "ward": "ABCD"[number % 4]}


def _write(path: Path, header: list[str], rows: Iterable[list[object]]) -> None:
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(header)
        writer.writerows(rows)


def _digest(rows: Iterable[_Row]) -> bytes:
    digest = hashlib.sha256()
    for key, value in rows:
        digest.update(repr((key, sorted(value.items()))).encode())
    return digest.digest()


def _run(program: Path, folder: Path, rows: int, *words: str) -> None:
    environment, began_s = {"SMRCLOUD_HOME": str(folder / "home"), "TMPDIR": str(folder)}, time.monotonic()
    with subprocess.Popen(
        [program, *words, "--json"], cwd=folder, env=environment, stdout=subprocess.DEVNULL
    ) as run:
        _, status, usage = os.wait4(run.pid, 0)
    took_s, peak_mib = time.monotonic() - began_s, usage.ru_maxrss >> 10
    require(status == 0 and peak_mib <= _MEMORY_MIB_MAX, f"{words}: status {status}, {peak_mib} MiB")
    print(
        f"{' '.join(words)}: {took_s:.1f} s, {rows / took_s:.0f} rows/s, at most {peak_mib} MiB", flush=True
    )


if __name__ == "__main__":
    main()
