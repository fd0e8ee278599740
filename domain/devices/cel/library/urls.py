"""URLs: with a scheme, or an absolute path. Source: k8s.io/apiserver, cel/library; RFC 3986."""

import re

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.library.formatting import quote
from ganger.domain.devices.cel.library.overloads import Signatures, make_succeeds_predicate
from ganger.domain.devices.cel.values import CelUrl

_URL = re.compile(
    r"(?:(?P<scheme>[A-Za-z][A-Za-z0-9+.-]*+):|(?=/))(?://(?P<user>[^/?#]*@)?(?P<host>[^/?#]*+))?"
    r"(?P<path>[^?#]*+)\??(?P<query>[^#]*+)(?P<fragment>.*)",
    re.DOTALL,
)
_HOST = re.compile(r"(?:\[[^\]]*\]|[^ :\[\\^`{|}]*)(?::[0-9]*)?")
_PORT = re.compile(r":([0-9]*)\Z")
_BAD_ESCAPE = re.compile("%(?![0-9a-fA-F]{2})")


def _parse_url(text: str) -> CelUrl:
    found = _URL.fullmatch(text)
    if found and not re.search(r"[\x00-\x1f\x7f]", text):
        scheme, *rest = found.groups("")
        url = CelUrl(scheme.lower(), *rest)
        if _HOST.fullmatch(url.host) and not _BAD_ESCAPE.search(url.host + url.path):
            return url
    reason = "invalid URI for request" if text else "empty url"
    raise SelectorRuntimeError(
        f"URL parse error during conversion from string: parse {quote(text)}: {reason}"
    )


def _escaped_path(url: CelUrl) -> str:
    path = url.path.encode(errors="replace") if url.path.startswith("/") else b""
    return re.sub(rb"[^\w!$%&'()*+,./:;=@\[\]~-]", lambda found: b"%%%02X" % found[0][0], path).decode()


def _parse_query(url: CelUrl) -> dict[str, list[str]]:
    values: dict[str, list[str]] = {}
    for pair in url.query.split("&"):
        if pair and ";" not in pair and not _BAD_ESCAPE.search(pair):
            key, _, value = pair.partition("=")
            values.setdefault(_percent_decode(key), []).append(_percent_decode(value))
    return values


def _percent_decode(text: str) -> str:
    octets = text.replace("+", " ").encode(errors="replace")
    return re.sub(b"%(..)", lambda found: bytes([int(found[1], 16)]), octets).decode(errors="replace")


SIGNATURES: Signatures = {
    "url string -> url": _parse_url,
    "isURL string -> bool": make_succeeds_predicate(_parse_url),
    ".getScheme url -> string": lambda url: url.scheme,
    ".getHost url -> string": lambda url: url.host,
    ".getHostname url -> string": lambda url: _PORT.sub("", url.host).strip("[]"),
    ".getPort url -> string": lambda url: "".join(_PORT.findall(url.host)),
    ".getEscapedPath url -> string": _escaped_path,
    ".getQuery url -> map:string:list:string": _parse_query,
}
