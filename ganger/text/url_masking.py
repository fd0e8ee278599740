"""A URL or another location as it is printed: without its secrets.

The text is not parsed, since the locations that are printed most are the malformed ones. A password can
contain any character, so where its end is in doubt, more is hidden.
"""

import re
from collections.abc import Iterator
from typing import Final

HIDDEN: Final = "***"

_SAFE_PARAMETERS: Final = frozenset({
    "application_name", "connect_timeout", "dbname", "host", "hostaddr", "immutable", "mode", "port",
    "sslcert", "sslkey", "sslmode", "sslrootcert", "target_session_attrs", "timeout", "uri", "user",
})  # fmt: skip
"""The parameters that are printed. Any other can be a secret, or the misspelled name of one."""

_SCHEME: Final = re.compile(r"\s*([A-Za-z][\w+.-]*://|postgres[\w+]*:/?)")
_PARAMETER: Final = re.compile(r"(?:^|(?<=[\s?&;#,'\"]))([\w%.-]+)\s*=|(?i:password|token|secret)\s*=")
_NO_PARAMETER: Final = re.compile(r"[?&#](?![\w%.-]+=|$)")
_NO_PORT: Final = re.compile(r"(?>(?:\[[^\]]*\]|[^:/?]|:\d+(?=[,/?]|$))*):(?![/?]|$)")


def mask_secrets(location: str) -> str:
    """Replace anything that could be a secret in a URL or connection string with `***`.

    Accepts a URL with or without a scheme, libpq's `key=value` form, or a path, even if malformed.
    """
    parts: list[str] = []
    position = 0
    for start, end in sorted(_secret_spans(location)):
        if start > position or not parts:
            parts += [location[position:start], HIDDEN]
        position = max(position, end)
    return "".join([*parts, location[position:]])


def _secret_spans(location: str) -> Iterator[tuple[int, int]]:
    """Yield the (start, end) offsets of the possible secrets in a URL. The ranges can overlap."""
    scheme = _SCHEME.match(location)
    start, end = scheme.end() if scheme else 0, len(location)
    at = location.rfind("@")
    if at >= 0 and (colon := location.find(":", start, at)) >= 0:
        yield colon + 1, at
    elif at >= 0 and scheme and not scheme[0].startswith(("postgres", "sqlite")):
        yield start, at  # a token in place of the user
    if scheme and (found := _NO_PORT.match(location, max(start, at + 1))):
        yield found.end(), end  # user:password, and the host is missing
    if scheme and (found := _NO_PARAMETER.search(location, max(start, at))):
        yield found.end(), end
    for found in _PARAMETER.finditer(location):
        if found[1] not in _SAFE_PARAMETERS:
            yield found.end(), end
            break
