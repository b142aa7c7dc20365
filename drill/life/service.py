"""A running service with its clients and its model. Steps act on it."""

import hashlib
import json
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any

from . import project
from .clients import Clients
from .command import Command
from .model.facts import require
from .model.service import Model
from .project import DESCRIPTION, NAME
from .visitors import Visitors

# The flags of each. Only the first one knows for how long the service keeps idempotency keys.
_GATEWAYS = (("--keys-for", "7d"), ())
_KEY = "client.key"
_ACCESS = '[access]\nclients = ["{}"]\n[web]\n' + project.ARCHIVE
_OFFERED_ACCESS = '[web]\ngateways = ["{}"]\n'


class Service:
    def __init__(self, command: Command, folder: Path, model: Model, seed: int) -> None:
        """Creates the service, and starts its clients."""
        self.command, self.model, self.folder = command, model, folder
        # An offer has it elsewhere.
        self.dir = folder / "home/services" / NAME
        # The details of the current step, for the report.
        self.notes: list[str] = []
        # If set, `administer` kills its next command after this share of the usual time.
        self.kill_share: float | None = None
        self._took_s: dict[str, float] = {}
        project.create(folder)
        # An offer lists the key of the owner by itself, and hands out none for a public gateway.
        key, flags = command.new_key(_KEY), ("--key", _KEY)
        self.as_client: tuple[str, ...] = () if command.is_offered else flags
        as_relay = flags if command.is_offered else ()
        self._sections = (_OFFERED_ACCESS if command.is_offered else _ACCESS).format(key)
        self.apply()
        as_gateway = ("--key", "home/client.key") if command.is_offered else flags
        self._gateways = [*((*own, *as_gateway) for own in _GATEWAYS), ("--public", *as_relay)]
        self._addresses = ["127.0.0.1:0"] * len(self._gateways)
        self.start_gateways()
        *private, public = (f"http://{address}" for address in self._addresses)
        self.visitors = Visitors(command, public)
        self.clients = Clients(model, private, self.visitors.issue_keys(), seed)

    def start_gateways(self) -> None:
        """They keep their first addresses."""
        self._addresses = [
            self.command.start("gateway", NAME, "--listen", address, *flags)["listen"]
            for address, flags in zip(self._addresses, self._gateways, strict=True)
        ]

    def administrator(self) -> str:
        """A digest of the administrator's key."""
        return hashlib.sha256((self.dir / "admin.key").read_bytes()).hexdigest()

    @contextmanager
    def following_the_administrator(self) -> Iterator[None]:
        """Starts the gateways again if that key changes, since the key of the public one follows from it."""
        before = self.administrator()
        # Until then, the service refuses the earlier key of that gateway.
        with self.clients.without_teller() if self.model.retired_keys else nullcontext():
            yield
            after = self.administrator()
            require(after not in self.model.retired_keys, "the administrator has a rotated key")
            if after != before:
                self.note("with another key of the administrator")
                self.command.stop_started()
                self.start_gateways()

    def note(self, text: str) -> None:
        self.notes.append(text)
        self.command.log(f"# {text}")

    def apply(self, *flags: str) -> None:
        """Gives the service the version and the protocol of the model."""
        is_offered = self.command.is_offered
        project.describe(
            self.folder, self.model.version, self.model.protocol, self._sections, is_offered=is_offered
        )
        self.administer("apply", DESCRIPTION, *flags, *(("--cores", "1") if is_offered else ()))

    def administer(self, *words: str) -> None:
        """Runs a command that the step `interrupt` may kill. A repeat must then complete it."""
        verb, began_s = words[0], time.monotonic()
        if self.kill_share is None:
            self.command.run(*words)
        else:
            delay_s = self.kill_share * self._took_s.get(verb, self._took_s["apply"])
            if self.command.kill_after(delay_s, *words):
                self.kill_share = None
                self.note(f"killed `{verb}` after {delay_s:.1f} s")
                if self.command.is_offered:
                    # The operation outlasts its command, and a service has one at a time.
                    self.command.run("operations", str(self.command.run("operations")[0]["id"]))
                self.command.run(*words)
                return
        self._took_s[verb] = time.monotonic() - began_s

    def status(self) -> tuple[int, Any]:
        """The exit code and the report of `status --check`."""
        code, output, errors = self.command.attempt("status", NAME, "--check")
        require(output, f"`status --check` exited with {code} and no report: {errors}")
        return code, json.loads(output)

    def logs(self) -> str:
        """The last lines of the current replicas."""
        code, output, errors = self.command.attempt("logs", NAME, "--lines", "500")
        require(code == 0, f"`logs` exited with {code}: {errors}")
        return output
