"""The command line of `drill/run`."""

import argparse
import json
import os
import shutil
import signal
import sys
from pathlib import Path

from . import campaign, report, steps
from .keeper import STOP_SIGNALS
from .seed import Plan


def main() -> int:
    parser = _parser()
    options = parser.parse_args()
    name = os.environ.get("SMRCLOUD") or "smrcloud"
    program = shutil.which(name)
    if program is None:
        parser.error(f"{name} was not found: set SMRCLOUD to the path of the command")
    for number in STOP_SIGNALS:
        signal.signal(number, lambda received, _: sys.exit(128 + received))

    def show(text: str) -> None:
        print(text, file=sys.stderr if options.json else sys.stdout, flush=True)

    kinds = steps.kinds(is_offered=options.at)
    if local := set(options.only) - set(kinds):
        parser.error(f"an offer has no step `{min(local)}`")
    count = options.steps or len(options.only or kinds)
    seeds = range(options.seed, options.seed + options.seeds)
    show(report.HEADER)
    plans = (Plan(Path(program).resolve(), seed, count, options.only, options.at) for seed in seeds)
    results = campaign.run(plans, options.jobs, show)
    print(json.dumps(report.document(results)) if options.json else report.summary(results))
    return report.exit_code(results)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="drill/run",
        description=f"Drives a real service through random steps: {', '.join(steps.kinds())}.",
        epilog="Exit code 0: passed; 1: a violation; 2: wrong arguments, or the drill could not run.",
    )
    add = parser.add_argument
    add("--seed", type=int, default=1, metavar="N", help="the first seed (default: 1)")
    add("--seeds", type=_count, default=1, metavar="COUNT", help="the number of seeds (default: 1)")
    add("--steps", type=_count, metavar="N", help="steps of each seed (default: one of each kind)")
    add("--jobs", type=_count, default=1, metavar="N", help="seeds that run at once (default: 1)")
    add("--only", type=_kinds, default=[], metavar="STEP,...", help="only these steps, in this order")
    add("--at", action="store_true", help="start an offer for each seed, and give each command --at")
    add("--json", action="store_true", help="print one JSON document, and progress to standard error")
    return parser


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"`{text}` is not a positive number")
    return int(text)


def _kinds(text: str) -> list[str]:
    kinds = text.split(",")
    if unknown := set(kinds) - set(steps.kinds()):
        raise argparse.ArgumentTypeError(f"no step `{min(unknown)}`; --help lists them")
    return kinds
