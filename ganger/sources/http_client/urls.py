"""The URLs of servers and proxies, as people write them."""

from base64 import b64encode
from collections.abc import Container
from ipaddress import ip_address
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit


def parse_url(text: str, schemes: Container[str] = ("http", "https")) -> SplitResult | None:
    """Parse a URL, with http as the default scheme; None if it is invalid or has another scheme.

    An `@` after the host is invalid: it means that the password has an unescaped `/`, `?` or `#`.
    """
    try:
        url = urlsplit(text if "://" in text else f"http://{text}")
        is_valid = url.scheme in schemes and url.hostname and url.port != 0
    except ValueError:  # its message can have a part of the password
        return None
    return url if is_valid and "@" not in url.path + url.query + url.fragment else None


def origin_of(url: SplitResult) -> str:
    """The scheme, host and port of `url`, without its user and password."""
    return f"{url.scheme}://{url.netloc.rpartition('@')[2]}"


def user_and_password(url: SplitResult) -> tuple[bytes, bytes]:
    """Return the user and the password in `url`; each is empty if it is missing."""
    return unquote_to_bytes(url.username or ""), unquote_to_bytes(url.password or "")


def basic_auth_header_value(user: bytes, password: bytes) -> str:
    return f"Basic {b64encode(user + b':' + password).decode()}"


def is_loopback_host(host: str) -> bool:
    """Whether `host` is `localhost` or a loopback address. No name is looked up."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
