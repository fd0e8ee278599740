"""Reads the token of a request from `Authorization`, or from the cookie of the pages."""

import re
from typing import Final

from starlette.requests import Request

from ganger.api.access import Unauthorized

COOKIE: Final = "ganger-token"
READ_METHODS: Final = ("GET", "HEAD")

_TOKEN: Final = re.compile(r"[!-~]{1,16384}")


class NoToken(Unauthorized):
    """The request has no token at all."""


def extract_token(request: Request) -> str:
    """Return the request's bearer token, or the token in its cookie. Raises Unauthorized.

    The cookie counts only for GET and HEAD, since browsers send it automatically.
    """
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    if scheme.lower() == "bearer":
        return parse_token(token)
    if request.method in READ_METHODS and COOKIE in request.cookies:
        return parse_token(request.cookies[COOKIE])
    raise NoToken("this server needs a token")


def parse_token(text: str) -> str:
    """Return a bearer token without surrounding whitespace. Raises Unauthorized if it is malformed."""
    if not _TOKEN.fullmatch(token := text.strip()):
        raise Unauthorized
    return token
