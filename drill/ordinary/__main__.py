"""The command line of `drill/run ordinary`."""

import argparse
import itertools
import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

from life.keeper import keep

from .service import LANGUAGES, Orders

_PROTOCOLS = ["paxos", "pbft"]


def main() -> int:
    parser = argparse.ArgumentParser(prog="drill/run ordinary")
    add = parser.add_argument
    add("--commands", type=int, default=10_000, metavar="N", help="for each service (default: 10000)")
    add("--language", choices=LANGUAGES, action="append", help="only this one")
    add("--protocol", choices=_PROTOCOLS, action="append", help="only this one")
    options = parser.parse_args()
    if options.commands < 4:
        parser.error("--commands must be at least 4")
    program = shutil.which(os.environ.get("SMRCLOUD") or "smrcloud")
    if program is None:
        parser.error("smrcloud was not found: set SMRCLOUD to the path of the command")
    cases = itertools.product(options.language or LANGUAGES, options.protocol or _PROTOCOLS)
    return 0 if all(_passes(Path(program).resolve(), options.commands, *case) for case in cases) else 1


def _passes(program: Path, commands: int, language: str, protocol: str) -> bool:
    folder, began_s = Path(tempfile.mkdtemp(prefix="ordinary-")), time.monotonic()
    passed = folder / "passed"

    def work() -> None:
        Orders(program, folder, language=language, protocol=protocol).run(commands)
        passed.touch()

    keep(work)
    if not passed.exists():
        print(f"{language}, {protocol}: FAILED; the logs are in {folder}")
        return False
    shutil.rmtree(folder)
    print(
        f"{language}, {protocol}: {commands} commands passed in {time.monotonic() - began_s:.0f} s",
        flush=True,
    )
    return True


sys.exit(main())
