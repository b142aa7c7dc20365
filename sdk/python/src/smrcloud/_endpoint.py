"""The address of a gateway, and the token that each request to it carries."""

import re
import ssl
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection
from ipaddress import ip_address
from urllib.parse import urlsplit

# RFC 6750, section 2.1.
_TOKEN = re.compile(r"[A-Za-z0-9._~+/-]+=*")


class Endpoint:
    def __init__(self, url: str, token: str | None) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(f"{url!r} is not the URL of a gateway, such as http://127.0.0.1:8080")
        self.address = parts.netloc
        self.path = parts.path.rstrip("/")
        self.headers = {} if token is None else {"Authorization": _bearer(token)}
        # Each call has its own connection, which would load the trusted certificates again.
        self._tls = ssl.create_default_context() if parts.scheme == "https" else None
        if self.headers and not (self._tls or _is_loopback(parts.hostname)):
            raise ValueError(f"the token would reach {parts.hostname} unencrypted; use a URL with https://")

    def connection(self, timeout_s: float) -> HTTPConnection:
        """It is not open yet."""
        if self._tls:
            return HTTPSConnection(self.address, timeout=timeout_s, context=self._tls)
        return HTTPConnection(self.address, timeout=timeout_s)


def retry_after_s(response: HTTPResponse) -> float:
    """The pause that the gateway asks for, or 0."""
    seconds = response.getheader("Retry-After", "").strip()
    return float(seconds) if seconds.isdecimal() else 0


def _bearer(token: str) -> str:
    """`http.client` would quote a malformed header in its error."""
    if not _TOKEN.fullmatch(token.strip()):
        raise ValueError("the token is empty or malformed; give only the JWT or API key, without `Bearer`")
    return f"Bearer {token.strip()}"


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.rpartition(".")[2] == "localhost"
