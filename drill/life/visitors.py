"""The callers of the public gateway: a teller with an API key, and those that must stay out."""

from smrcloud import client as sdk

from .command import Command
from .model.facts import Violation, require
from .project import NAME

_DEPOSIT = {"name": "forbidden", "account": "a", "amount": "1", "delay_ms": "0"}


class Visitors:
    def __init__(self, command: Command, url: str) -> None:
        self._command, self._url = command, url
        self._refused = {"an anonymous caller": (sdk.Client(url), "deposit", "unauthorized")}

    def issue_keys(self) -> sdk.Client:
        """Returns the teller. All earlier keys have to be invalid."""
        if earlier := self._refused.get("the teller"):
            self._refused["the earlier teller"] = (earlier[0], "deposit", "unauthorized")
        teller = self._issue("teller", "teller")
        self._refused |= {
            "a revoked key": (self._issue("former", "teller"), "deposit", "unauthorized"),
            "a key with another role": (self._issue("guest", "guest"), "deposit", "forbidden"),
            "the teller": (teller, "audit", "not_found"),
        }
        self._command.run("users", "revoke-key", NAME, "former")
        return teller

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

    def _issue(self, name: str, role: str) -> sdk.Client:
        issued = self._command.run("users", "issue", NAME, name, "--role", role)
        return sdk.Client(self._url, token=issued["secret"])
