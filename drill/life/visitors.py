"""The callers of the public gateway: a teller with an API key, and those that must stay out."""

from smrcloud import client as sdk

from .command import Command
from .model.facts import Violation, require
from .project import NAME

_DEPOSIT = {"name": "forbidden", "account": "a", "amount": "1", "delay_ms": "0"}


class Visitors:
    def __init__(self, command: Command, url: str) -> None:
        def issue(name: str, role: str) -> sdk.Client:
            return sdk.Client(url, token=command.run("users", "issue", NAME, name, "--role", role)["secret"])

        self.teller = issue("teller", "teller")
        self._refused = {
            "an anonymous caller": (sdk.Client(url), "deposit", "unauthorized"),
            "a revoked key": (issue("former", "teller"), "deposit", "unauthorized"),
            "a key with another role": (issue("guest", "guest"), "deposit", "forbidden"),
            "the teller": (self.teller, "audit", "not_found"),
        }
        command.run("users", "revoke-key", NAME, "former")

    def lack_refusal(self) -> str | None:
        """Names a caller that has no answer yet."""
        for caller, (client, verb, code) in self._refused.items():
            try:
                client.command(verb, _DEPOSIT if verb == "deposit" else {})
            except sdk.CallError as error:
                if error.code != code:
                    got = f"{caller} got `{error.code}` for `{verb}`: {error}"
                    require(isinstance(error, sdk.NotRun | sdk.Unknown), got)
                    return got
            else:
                raise Violation(f"{caller} has called `{verb}`")
        return None
