"""The token for `--server`, and the authority of its certificate.

The token is not an option, since other users of a machine can read a command line.
"""

import os
import ssl
from typing import Final
from urllib.request import Request

from ganger.cli.errors import CannotDo

TOKEN: Final = "GANGER_TOKEN"
CA_FILE: Final = "GANGER_CA_FILE"


def add_token(request: Request) -> None:
    """Add the user's token, if there is one. It does not follow a redirect. Raises CannotDo."""
    token = os.environ.get(TOKEN, "").strip()
    if not (token.isascii() and token.isprintable()):
        raise CannotDo(f"{TOKEN}: must be one line of ASCII")
    if token:
        request.add_unredirected_header("Authorization", f"Bearer {token}")


def trusted_authority() -> ssl.SSLContext | None:
    """TLS that trusts the user's file; None for the authorities of this machine. Raises CannotDo."""
    file = os.environ.get(CA_FILE)
    try:
        return ssl.create_default_context(cafile=file) if file else None
    except OSError as error:
        raise CannotDo(f"{CA_FILE}: {file}: must be a certificate in PEM: {error.strerror}") from error
