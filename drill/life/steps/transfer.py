"""Replaces a table by an import, and appends another. An export must then have the same rows."""

import json
from random import Random

from ..model.facts import require
from ..project import NAME
from ..service import Service

ADMINISTERS = True
_TABLE = "imported"


def run(service: Service, random: Random) -> None:
    keys = sorted(map(str, random.sample(range(10_000), random.randint(2, 3000))))
    rows = [{"table": _TABLE, "key": key, "value": {"name": "=Zoë\n", "n": random.random()}} for key in keys]
    service.note(f"{len(rows)} rows")
    lines = list(map(json.dumps, random.sample(rows, len(rows))))
    cut = random.randrange(1, len(lines))
    (service.folder / "in.jsonl").write_text("\n".join(lines[:cut]))
    (service.folder / "more.jsonl").write_text("\n".join(lines[cut:]))
    flags = ("--table", _TABLE, "--no-counter", *service.as_client)
    service.administer("import", NAME, "in.jsonl", "--replace", *flags)
    service.administer("import", NAME, "more.jsonl", "--append", *flags)
    exported = service.folder / "out.jsonl"
    exported.unlink(missing_ok=True)
    service.command.run("export", NAME, "--table", _TABLE, "--output", exported.name)
    found = list(map(json.loads, exported.read_bytes().splitlines()))
    require(found == rows, f"the export differs from the import, with {len(found)} of {len(rows)} rows")
