"""Replaces a table by an import. An export must then have the same rows."""

import json
from random import Random

from ..model.facts import require
from ..project import NAME
from ..service import Service

ADMINISTERS = True
_TABLE = "imported"


def run(service: Service, random: Random) -> None:
    keys = sorted(map(str, random.sample(range(10_000), random.randint(1, 3000))))
    rows = [{"table": _TABLE, "key": key, "value": {"name": "=Zoë\n", "n": random.random()}} for key in keys]
    service.note(f"{len(rows)} rows")
    (service.folder / "in.jsonl").write_text("\n".join(map(json.dumps, random.sample(rows, len(rows)))))
    flags = ("--table", _TABLE, "--replace", "--no-counter")
    service.administer("import", NAME, "in.jsonl", *flags, *service.as_client)
    exported = service.folder / "out.jsonl"
    exported.unlink(missing_ok=True)
    service.command.run("export", NAME, "--table", _TABLE, "--output", exported.name)
    found = list(map(json.loads, exported.read_bytes().splitlines()))
    require(found == rows, f"the export differs from the import, with {len(found)} of {len(rows)} rows")
