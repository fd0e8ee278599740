"""The token for `--server`, and the authority of its certificate.

The token is not an option, since other users of a machine can read a command line.
"""

import os
import ssl
from typing import Final
from urllib.parse import SplitResult

from ganger.cli.console import warn
from ganger.cli.errors import CannotDo
from ganger.domain.kube.locations import shown
from ganger.sources.http_client.urls import is_this_machine

TOKEN: Final = "GANGER_TOKEN"
CA_FILE: Final = "GANGER_CA_FILE"


def token_headers(server: SplitResult) -> list[tuple[str, str]]:
    """The header with the user's token, if there is one. Warns if others could read it. Raises CannotDo."""
    token = os.environ.get(TOKEN, "").strip()
    if not (token.isascii() and token.isprintable()):
        raise CannotDo(f"{TOKEN}: must be one line of ASCII")
    if token and server.scheme == "http" and not is_this_machine(server.hostname or ""):
        warn(f"{TOKEN} goes to {shown(server.geturl())} without TLS, so others can read it: use https://")
    return [("Authorization", f"Bearer {token}")] if token else []


def trusted_authority() -> ssl.SSLContext:
    """TLS that trusts the user's file, or else the authorities of this machine. Raises CannotDo."""
    file = os.environ.get(CA_FILE)
    try:
        return ssl.create_default_context(cafile=file or None)
    except OSError as error:
        raise CannotDo(f"{CA_FILE}: {file}: must be a certificate in PEM: {error.strerror}") from error
