"""The ways in which a call ends without a reply."""


class CallError(Exception):
    """A call has no reply. `code` is the gateway's, and `idempotency_key` is the call's."""

    def __init__(self, message: str, code: str, idempotency_key: str) -> None:
        super().__init__(message, code, idempotency_key)
        self.code = code
        self.idempotency_key = idempotency_key

    def __str__(self) -> str:
        return str(self.args[0])


class Rejected(CallError):
    """The command did not run, and would be rejected again."""


class NotRun(CallError):
    """The command did not run, and may be sent again."""


class Fault(CallError):
    """The application failed at the command. Its earlier writes stay."""


class Unknown(CallError):
    """The command may have run. Gateways with one client key run it at most once under the same key."""


_BY_CODE: dict[str, type[CallError]] = {
    "invalid": Rejected,
    "unauthorized": Rejected,
    "forbidden": Rejected,
    "too_large": Rejected,
    "not_found": Rejected,
    "key_reused": Rejected,
    "busy": NotRun,
    "expired": NotRun,
    "fault": Fault,
}


def error_type(code: str) -> type[CallError]:
    """A code of a later gateway promises nothing, so it counts as `Unknown`."""
    return _BY_CODE.get(code, Unknown)
