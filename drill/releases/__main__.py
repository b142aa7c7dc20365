"""Changes the program and the replicas of a large service under load, and times the calls of its clients."""

import argparse
import json
import os
import shutil
import statistics
import sys
import tempfile
from functools import partial
from pathlib import Path

from life import keeper

from .service import LANGUAGES, Slots

# The operations of a kind alternate, so that a noisy machine affects them alike.
_KINDS = {
    "release": {"release": Slots.release, "none": Slots.idle, "rollback": Slots.roll_back},
    "interrupt": {"interrupted release": Slots.interrupt},
    "upgrade": {"new smrcloud": Slots.upgrade},
    "migration": {"conversion": Slots.convert, "reversal": Slots.roll_back},
    "replicas": {
        "backup": Slots.back_up,
        "killed primary": Slots.kill_primary,
        "frozen primary": Slots.freeze_primary,
        "replacement": Slots.replace,
    },
}

# More than the longest wait without an operation, if the replicas keep their processes, and if not.
_EXTRA_S, _EXTRA_WITH_RESTARTS_S = 0.3, 1.5
# These kinds have limits of their own.
_LIMITS_S = {"migration": 0.5, "replicas": 3.0}


def main() -> int:
    parser = argparse.ArgumentParser(prog="drill/run releases", description=__doc__)
    parser.add_argument("--megabytes", type=int, default=100, help="of state, in rows of 100 bytes")
    parser.add_argument("--clients", type=int, default=32)
    parser.add_argument("--rounds", type=int, default=10, help="of releases and rollbacks")
    parser.add_argument("--interruptions", type=int, default=10)
    parser.add_argument("--language", nargs="+", choices=LANGUAGES, default=LANGUAGES)
    parser.add_argument("--protocol", nargs="+", default=["paxos", "pbft"])
    parser.add_argument("--only", nargs="+", choices=_KINDS, default=list(_KINDS))
    options = parser.parse_args()
    root = Path(tempfile.mkdtemp(prefix="releases-"))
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
            service = Slots(program, root / f"{language}-{protocol}", language=language, protocol=protocol)
            service.fill(options.megabytes)
            usual_s = 0.0
            # A Rust program contains its replica, so a migration has the pause of a release.
            for kind in (it for it in options.only if language != "rust" or it in ("release", "interrupt")):
                waits_s = _measure(service, kind, options)
                usual_s = max(waits_s.get("none", [usual_s]))
                extra_s = _EXTRA_WITH_RESTARTS_S if language == "rust" or kind == "upgrade" else _EXTRA_S
                limit_s = _LIMITS_S.get(kind, usual_s + extra_s)
                for operation, times_s in waits_s.items():
                    case = {"language": language, "protocol": protocol, "operation": operation}
                    result = {"median_s": statistics.median_low(times_s), "longest_s": max(times_s)}
                    print(json.dumps(case | result | {"passes": max(times_s) <= limit_s}), flush=True)
                    passes &= max(times_s) <= limit_s
            service.stop()
    if passes:
        (root / "passed").touch()


def _measure(service: Slots, kind: str, options: argparse.Namespace) -> dict[str, list[float]]:
    """The longest wait in each round of each operation."""
    waits_s: dict[str, list[float]] = {name: [] for name in _KINDS[kind]}
    for _ in range({"release": options.rounds, "interrupt": options.interruptions}.get(kind, 1)):
        for name, operation in _KINDS[kind].items():
            waits_s[name].append(round(service.longest_wait_s(operation, options.clients), 2))
            if kind == "migration":
                service.verify_rows()
    return waits_s


sys.exit(main())
