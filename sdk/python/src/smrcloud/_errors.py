"""The exceptions of handlers and of proofs."""

REFUSAL_PREFIX = "error: "


class Refusal(Exception):
    """The application declines a command. The reply is `error: ` and the text.

    A handler raises it, and `Client.call` raises it again at the caller. Earlier writes of the command stay,
    unless the application is atomic.
    """


class OutOfRange(OverflowError):
    """A counter would leave the range from 0 to 2^53 - 1. It is unchanged."""


class LossyWrite(ValueError):
    """A value was not written, since it would be read as another one. The text names the field."""

    def __init__(self, message: str, field: str = "") -> None:
        super().__init__(message)
        self.field = field


class InvalidProof(Exception):
    """A proof does not show that the service gave a reply."""


class Aborted(BaseException):
    """Unwinds a handler whose run is over. It passes `except Exception`."""
