"""The stream of messages between an application and its host."""

import socket
from contextlib import suppress

from ._generated import application_pb2 as pb

MESSAGE_BYTES_MAX = 1 << 30

_LENGTH_BYTES = 4


class Stream:
    """Each message follows its length. One thread may send while another one receives."""

    def __init__(self, address: str) -> None:
        if address.startswith("unix:"):
            self._socket = socket.socket(socket.AF_UNIX)
            self._socket.connect(address.removeprefix("unix:"))
        else:
            host, _, port = address.rpartition(":")
            self._socket = socket.create_connection((host, int(port)))
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The application may have set a default timeout.
        self._socket.settimeout(None)
        self._reader = self._socket.makefile("rb", 1 << 16)

    def send(self, message: bytes) -> None:
        """Takes an encoded `FromApplication`. If the stream has ended, `receive` reports that."""
        try:
            self._socket.sendall(len(message).to_bytes(_LENGTH_BYTES, "big") + message)
        except OSError:
            self._shut_down()

    def receive(self) -> pb.FromHost | None:
        """The next message, or None at the end."""
        try:
            head = self._reader.read(_LENGTH_BYTES)
            length = int.from_bytes(head, "big")
            body = self._reader.read(length)
        except OSError, ValueError:
            return None
        return pb.FromHost.FromString(body) if len(head) + len(body) == _LENGTH_BYTES + length else None

    def close(self) -> None:
        self._shut_down()
        self._reader.close()
        self._socket.close()

    def _shut_down(self) -> None:
        """Wakes a thread that reads."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
