"""Gives commands that differ, hang or kill their process, and times the calls of other clients."""

import argparse
import json
import os
import resource
import shutil
import sys
import tempfile
from functools import partial
from pathlib import Path

from life import keeper

from .service import LANGUAGES, Careless, Mistake

_MISTAKES = {
    "differ": Mistake("poison", 1, "differ between replicas", wait_s_max=2),
    "exit": Mistake("abort", 1, "exited", wait_s_max=25),
    "sleep": Mistake("sleep", 12, "without end", wait_s_max=25),
    "spin": Mistake("spin", 1000, "without end", wait_s_max=25),
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="drill/run mistakes", description=__doc__)
    parser.add_argument("--megabytes", type=int, default=100, help="of state, in rows of 100 bytes")
    parser.add_argument("--clients", type=int, default=32)
    parser.add_argument("--language", nargs="+", choices=LANGUAGES, default=list(LANGUAGES))
    parser.add_argument("--protocol", nargs="+", default=["paxos", "pbft"])
    parser.add_argument("--only", nargs="+", choices=_MISTAKES, default=["differ", *_MISTAKES])
    options = parser.parse_args()
    # Each hanging command has a connection.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    root = Path(tempfile.mkdtemp(prefix="mistakes-"))
    keeper.keep(partial(_measure_all, root, options))
    if not (root / "passed").exists():
        print(f"failed; the logs are in {root}", file=sys.stderr)
        return 1
    shutil.rmtree(root)
    return 0


def _measure_all(root: Path, options: argparse.Namespace) -> None:
    name = os.environ.get("SMRCLOUD", "smrcloud")
    program, passes = Path(shutil.which(name) or name).absolute(), True
    for language in options.language:
        for protocol in options.protocol:
            service = Careless(program, root / f"{language}-{protocol}", language=language, protocol=protocol)
            service.fill(options.megabytes)
            for kind in options.only:
                result = service.measure(_MISTAKES[kind], options.clients)
                case = {"language": language, "protocol": protocol, "mistake": kind}
                print(json.dumps(case | result._asdict()), flush=True)
                passes &= result.passes
            service.stop()
    if passes:
        (root / "passed").touch()


sys.exit(main())
