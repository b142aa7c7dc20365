"""A store for etcd's clients, and the JSON form of its gateway."""

import json
import tempfile
from base64 import b64encode
from collections.abc import Iterator
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from typing import Any

from . import project
from .model.facts import Violation, require
from .project import DESCRIPTION, NAME
from .service import Service

PASSWORD = "of the drill"
_TIMEOUT_S = 180


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def below(folder: str) -> dict[str, str]:
    return {"key": encoded(f"{folder}/"), "range_end": encoded(f"{folder}0")}


class Store:
    def __init__(self, service: Service) -> None:
        """Starts an empty one with the protocol of `service`, in a home of its own."""
        self.folder = Path(tempfile.mkdtemp(prefix="etcd-", dir=service.folder))
        self.command, self._wait = service.command.in_folder(self.folder), service.clients.wait
        project.describe_application(
            self.folder, 'builtin = "etcd"', service.model.protocol, settings="checkpoint_slots = 16"
        )
        self.command.run("up", DESCRIPTION, "--detach")
        self._address = self.command.start("gateway", NAME, "--etcd", "127.0.0.1:0")["listen"]
        self._headers: dict[str, str] = {}

    def erase(self) -> None:
        self.command.stop_started()
        self.command.run("down", NAME, "--erase")

    def healthy_status(self) -> Any:
        status: Any = None

        def problem() -> str | None:
            nonlocal status
            code, status, errors = self.command.attempt("status", NAME, "--check")
            return f"the store is not healthy: {errors}{status}" if code else None

        self._wait(problem)
        return json.loads(status)

    def log_in(self, user: str) -> None:
        """All later requests have this user's token."""
        token = self.call("auth/authenticate", name=user, password=PASSWORD)["token"]
        self._headers = {"Authorization": token}

    def call(self, path: str, **request: Any) -> Any:
        [response] = self.stream(path, **request)
        return response

    def stream(self, path: str, **request: Any) -> Iterator[Any]:
        with self._post(path, request) as response:
            try:
                for line in map(json.loads, response):
                    require(response.status == HTTPStatus.OK and "error" not in line, f"{path} gives {line}")
                    yield line.get("result", line)
            except (OSError, HTTPException) as error:
                raise Violation(f"the response to {path} broke off: {error!r}") from None

    def status_of(self, path: str, **request: Any) -> int:
        with self._post(path, request) as response:
            return response.status

    def _post(self, path: str, request: Any) -> HTTPResponse:
        connection = HTTPConnection(self._address, timeout=_TIMEOUT_S)
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(request), self._headers)
            return connection.getresponse()
        except (OSError, HTTPException) as error:
            raise Violation(f"{path} got no response: {error!r}") from None
