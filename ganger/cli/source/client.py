"""An HTTP client for `ganger serve`."""

import json
import os
import re
import ssl
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import SplitResult, quote, urlencode

import msgspec
from urllib3 import BaseHTTPResponse

from ganger.audit.all_periods.items import PeriodPage
from ganger.audit.rejection_items import Rejection, RejectionCounts, RejectionPage
from ganger.audit.rejections import LONGEST_SERVER_DEADLINE_S
from ganger.changes.items import Changes, SearchProgress
from ganger.cli.errors import FromServer
from ganger.cli.source.version_mismatch import describe_lack, describe_mismatch, parse_server_version
from ganger.domain.kube.kinds import NAMESPACE, Kind, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.timeline import Timeline
from ganger.interpreting.describing.difference import StateDifference
from ganger.interpreting.describing.queue_listing import QueueListing
from ganger.questions.errors import CannotDo
from ganger.questions.moments import resolve_local_time_by_clock
from ganger.questions.named_objects import Purpose, ResolvedName
from ganger.questions.open_cluster import check_cluster_name
from ganger.questions.settings import DEFAULT_CLUSTER
from ganger.questions.targets import NameQuery
from ganger.quota.listing import QuotaListing
from ganger.report.totals import Report
from ganger.sources.api_server.proxies import proxy_for
from ganger.sources.http_client.transport import NoAnswer, NoRoute, Transport, read_body, stream_body
from ganger.sources.http_client.urls import is_loopback_host, parse_url
from ganger.text.url_masking import mask_secrets
from ganger.whatif.answer import WhatIf
from ganger.why.answer.explanation import Brief, Explanation
from ganger.why.waiting.overview_items import UnstartedJobs

TIMEOUT_S = 60
RETRY_BUDGET_S = 60
"""Seconds for which requests are repeated while a server is busy."""
REJECTIONS_PER_PAGE = 1000

_PROGRESS_INTERVAL_S = 2
_API_PREFIX = "/ganger/v1"
_TIME_FIELDS = ("at", "since", "until")
_JSON = "application/json"
_TABLE = f"{_JSON};as=Table;v=v1;g=meta.k8s.io"
_WARNING = re.compile(r'\d{3} \S+ "((?:[^"\\]|\\.)*)"')

Query = Mapping[str, str | Sequence[str] | None]

# The token is not an option, since other users of a machine can read a command line.
TOKEN_ENV: Final = "GANGER_TOKEN"
WITHOUT_TLS_ENV: Final = "GANGER_TOKEN_WITHOUT_TLS"
CA_FILE_ENV: Final = "GANGER_CA_FILE"


class Client:
    """An HTTP client for one cluster of a `ganger serve` server. Collects Warning headers in `warnings`."""

    def __init__(self, url: str, cluster: str) -> None:
        server = parse_url(url)
        if server is None:
            raise CannotDo(f"{mask_secrets(url)!r} is not the URL of a server, such as http://127.0.0.1:8470")
        path = server.path.rstrip("/")
        if cluster != DEFAULT_CLUSTER:
            check_cluster_name(cluster)
            path += f"/clusters/{quote(cluster, safe='')}"
        server = server._replace(path=path)
        self.who = f"the server {mask_secrets(server.geturl())}"
        self._transport = Transport(server, proxy=proxy_for(server, None, os.environ), tls=_tls_context)
        self._token = _authorization_headers(server)
        self.warnings: list[str] = []

    def read[Body](self, path: str, kind: type[Body], **query: str | None) -> Body:
        """Send a GET, and return the response decoded as `kind`. Raises as `request`."""
        return self.request("GET", path, kind, query)

    def read_table(self, path: str, **query: str | None) -> ObjectTable:
        """The objects at `path` as the table that kubectl would print. Raises as `request`."""
        return self.request("GET", path, ObjectTable, query, accept=_TABLE)

    def request[Body](
        self,
        method: str,
        path: str,
        kind: type[Body],
        query: Query,
        document: Mapping[str, Any] | None = None,
        *,
        accept: str = _JSON,
    ) -> Body:
        """Send a request, and return the response decoded as `kind`. None in `query` is left out.

        Raises FromServer for a refusal, CannotDo if there is no valid answer.
        """
        body = None if document is None else msgspec.json.encode(document)
        answer = self._fetch(method, path, query, body, accept)
        try:
            return msgspec.json.decode(answer, type=kind)
        except msgspec.ValidationError as error:
            raise self._mismatch_error(f"its answer to {path} does not fit ({error})") from error
        except msgspec.DecodeError as error:
            raise CannotDo(f"{self.who} gave an unexpected answer to {path}: {error}") from error

    def _fetch(self, method: str, path: str, query: Query, body: bytes | None, accept: str) -> bytes:
        with (
            self._open_response(method, path, query, body, accept) as response,
            self._wrap_connection_errors(),
        ):
            return read_body(response)

    def _mismatch_error(self, difference: str) -> CannotDo:
        """Return the error for a route or a field that the server lacks. It names both versions."""
        try:
            version = parse_server_version(self._fetch("GET", "/version", {}, None, _JSON))
        except FromServer:
            version = None
        return CannotDo(describe_mismatch(self.who, version, difference))

    @contextmanager
    def _open_response(
        self, method: str, path: str, query: Query, body: bytes | None, accept: str
    ) -> Iterator[BaseHTTPResponse]:
        """Send a request, retry on status 429, and yield the successful response with its body unread.

        Each request has a new connection: a write cannot be repeated if an idle one was closed meanwhile.
        """
        parameters = {name: value for name, value in self.resolve_times(query).items() if value is not None}
        target = path + (f"?{urlencode(parameters, doseq=True)}" if parameters else "")
        headers = [("Accept", accept), *self._token, *([("Content-Type", _JSON)] if body else [])]
        retry_left_s = RETRY_BUDGET_S
        while True:
            with closing(self._transport):
                with self._wrap_connection_errors():
                    response = self._transport.request(method, target, headers, body, patience_s=TIMEOUT_S)
                if response.status < HTTPStatus.MULTIPLE_CHOICES:
                    self.warnings += _parse_warning_headers(response.headers.getlist("Warning"))
                    with response:
                        yield response
                    return
                with self._wrap_connection_errors():
                    content = read_body(response)
            retry_after = response.headers.get("Retry-After", "")
            if (
                response.status != HTTPStatus.TOO_MANY_REQUESTS
                or not retry_after.isdecimal()
                or int(retry_after) > retry_left_s
            ):
                refusal = _error_from_response(response, content)
                if path.startswith(_API_PREFIX) and (lack := describe_lack(refusal, path)):
                    raise self._mismatch_error(lack) from refusal
                raise refusal
            time.sleep(int(retry_after))
            retry_left_s -= max(int(retry_after), 1)

    def resolve_times(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        """Convert times such as `10:15`, which are in this machine's zone and on the server's day."""
        resolved = dict(fields)
        for name in _TIME_FIELDS:
            if fields.get(name):
                resolved[name] = resolve_local_time_by_clock(self._read_clock, fields[name], f"--{name}")
        return resolved

    def _read_clock(self) -> datetime:
        """Return the time of the server's cluster, or of this machine if that cluster does not exist yet."""
        return self.read(_API_PREFIX, _IndexResponse).time or datetime.now(UTC)

    @contextmanager
    def _wrap_connection_errors(self) -> Iterator[None]:
        try:
            yield
        except NoRoute as error:
            raise CannotDo(f"{self.who} {error}") from error
        except NoAnswer as error:
            raise CannotDo(f"{self.who} {_describe_connection_error(error.cause)}") from error

    def find_name(self, target: NameQuery, purpose: Purpose, *, at: str | None) -> ResolvedName:
        """Fetch what a name means, now or as of `at`. Raises FromServer."""
        place = "namespace" if target.only else "prefer"
        query = {"object": " ".join(target.words), place: target.namespace, "purpose": purpose, "at": at}
        return self.request("GET", f"{_API_PREFIX}/find", ResolvedName, query)

    def why(
        self,
        kind: Kind | str,
        namespace: str,
        name: str,
        *,
        at: str | None,
        level: int = 1,
        deadline: float | None = 0.0,
    ) -> Explanation:
        """Fetch why an object or job has not started, now or as of `at`. Raises FromServer.

        For a job, `kind` is a string. `deadline` limits the search for remedies, in seconds; with None, it
        makes a fixed number of tries.
        """
        path = f"{_ganger_api_path(kind, namespace, name)}/why"
        seconds = None if deadline is None else f"{deadline:g}"
        answer = self.read(path, Explanation if level else Brief, at=at, level=str(level), deadline=seconds)
        return Explanation(**msgspec.structs.asdict(answer))

    def overview(self, namespace: str | None, *, at: str | None) -> UnstartedJobs:
        """The jobs that have not started, in `namespace` or in all. Raises FromServer."""
        return self.read(f"{_API_PREFIX}/why", UnstartedJobs, namespace=namespace, at=at)

    def queue(self, *, at: str | None, wide: bool) -> QueueListing:
        """Fetch the scheduling queue, now or as of `at`. Raises FromServer."""
        return self.read(f"{_API_PREFIX}/queue", QueueListing, at=at, wide="true" if wide else None)

    def quota(self, *, at: str | None, queue: str | None) -> QuotaListing:
        """Fetch the quota tree, or only the part related to `queue`, as of `at`. Raises FromServer."""
        return self.read(f"{_API_PREFIX}/quota", QuotaListing, at=at, queue=queue)

    def report(self, query: Query) -> Report:
        return self.request("GET", f"{_API_PREFIX}/report", Report, query)

    def changes(
        self, query: Query, deadline: float, on_progress: Callable[[SearchProgress], None]
    ) -> Changes:
        """Ask until the server has finished its search, or `deadline` seconds have passed."""
        ends = time.monotonic() + deadline
        exact = self.resolve_times(query)  # only equal parameters join a search

        def ask(longest_s: float, asked: str | None = None) -> Changes:
            seconds = _format_server_deadline(min(longest_s, ends - time.monotonic()))
            parameters = {**exact, "deadline": seconds, "asked": asked}
            return self.request("GET", f"{_API_PREFIX}/changes", Changes, parameters)

        answer = ask(0)
        while answer.progress is not None and time.monotonic() < ends:
            on_progress(answer.progress)
            answer = ask(_PROGRESS_INTERVAL_S, str(answer.progress.asked))
        return answer

    def diff(self, since: str, until: str | None) -> StateDifference:
        """The differences between two points in time; `until` None: now. Raises FromServer."""
        return self.read(f"{_API_PREFIX}/diff", StateDifference, since=since, until=until)

    def timeline(
        self, since: str | None, until: str | None, *, points: int, about: str | None, gpus: bool = False
    ) -> Timeline:
        """Fetch usage over time, with the events of one object if `about` names it. Raises FromServer."""
        query = {
            "since": since,
            "until": until,
            "points": str(points),
            "object": about,
            "gpus": "true" if gpus else None,
        }
        return self.read(f"{_API_PREFIX}/timeline", Timeline, **query)

    @contextmanager
    def export(self, since: str | None, until: str | None) -> Iterator[Iterator[bytes]]:
        """Yield the chunks of the exported log. Raises as `request`; reading a chunk raises NoAnswer."""
        query = {"since": since, "until": until}
        with self._open_response(
            "GET", f"{_API_PREFIX}/export", query, None, "application/x-ndjson"
        ) as response:
            yield stream_body(response)

    def namespace_names(self) -> list[str]:
        listed = self.read(kube_api_path(NAMESPACE, ""), ObjectListResponse)
        return [each["metadata"]["name"] for each in listed.items]

    def whatif(self, question: Mapping[str, Any]) -> WhatIf:
        """Ask the server to simulate changes, and return their effects. Raises FromServer, CannotDo."""
        return self.request("POST", f"{_API_PREFIX}/whatif", WhatIf, {}, self.resolve_times(question))

    def config(self, *, at: str | None = None) -> dict[str, Any]:
        """The configuration in force, now or as of `at`. Raises FromServer."""
        return self.read(f"{_API_PREFIX}/config", dict, at=at)

    def configure(self, document: Mapping[str, Any], *, dry_run: bool) -> dict[str, Any]:
        """Replace the configuration by `document`, and return the new one. Raises FromServer."""
        return self.request(
            "PUT", f"{_API_PREFIX}/config", dict, {"dryRun": "All" if dry_run else None}, document
        )

    def rejections(
        self, query: Query, deadline: float, *, newest_first: bool, limit: int | None
    ) -> RejectionPage:
        """Fetch rejections page by page, up to `limit` items. All pages share the `deadline`, in seconds."""
        order, cursor = ("newest", "before") if newest_first else ("oldest", "after")
        parameters = {**query, "order": order}
        items: list[Rejection] = []
        notes: dict[str, None] = {}
        end = time.monotonic() + deadline
        while True:
            parameters["deadline"] = _format_server_deadline(end - time.monotonic())
            missing = REJECTIONS_PER_PAGE if limit is None else limit - len(items)
            parameters["limit"] = str(min(REJECTIONS_PER_PAGE, missing))
            page = self.request("GET", f"{_API_PREFIX}/rejections", RejectionPage, parameters)
            notes = dict.fromkeys((*page.notes, *notes))
            items += page.items
            if page.next is None or len(items) == limit:
                return RejectionPage(items=tuple(items), next=page.next, notes=tuple(notes))
            parameters[cursor] = str(page.next)

    def periods(self, query: Query) -> PeriodPage:
        return self.request("GET", f"{_API_PREFIX}/periods", PeriodPage, query)

    def rejection_counts(
        self, query: Query, deadline: float, *, by: str, limit: int | None
    ) -> RejectionCounts:
        parameters = {**query, "by": by, "deadline": _format_server_deadline(deadline)}
        counts = self.request("GET", f"{_API_PREFIX}/rejections", RejectionCounts, parameters)
        return msgspec.structs.replace(counts, items=counts.items[:limit])

    def take_warnings(self) -> Sequence[str]:
        taken, self.warnings = self.warnings, []
        return taken


def _describe_connection_error(cause: BaseException) -> str:
    """Return the words that follow the server's name in the message of a connection error."""
    match cause:
        case ssl.SSLCertVerificationError(verify_message=message):
            return f"cannot be reached: {message}; set {CA_FILE_ENV} to the certificate authority to trust"
        case OSError(strerror=str(text)):
            return f"cannot be reached: {text}"
        case TimeoutError():
            return "does not answer: check the network, the VPN and the proxy"
        case _:
            return f"gave an invalid answer: {cause}"


class ObjectListResponse(msgspec.Struct):
    items: list[dict[str, Any]]


class TableColumn(msgspec.Struct):
    """A column of a table; one with a `priority` above 0 is for wide output."""

    name: str
    priority: int


class TableRow(msgspec.Struct):
    object: dict[str, Any]
    cells: list[str]


class ObjectTable(msgspec.Struct):
    """A `Table` of Kubernetes (metav1.Table)."""

    rows: list[TableRow]
    columns: list[TableColumn] = msgspec.field(name="columnDefinitions")


class _IndexResponse(msgspec.Struct):
    time: datetime | None


def kube_api_path(kind: Kind, namespace: str, name: str | None = None, api_version: str | None = None) -> str:
    """Return the Kubernetes API URL path of an object, or of its collection if `name` is None."""
    version = api_version or kind.api_version
    parts = ["/apis" if "/" in version else "/api", version]
    if kind.namespaced and namespace:
        parts += ["namespaces", quote(namespace, safe="")]
    parts.append(kind.plural)
    if name is not None:
        parts.append(quote(name, safe=""))
    return "/".join(parts)


def path_parts_of(ref: Ref) -> tuple[Kind | str, str, str]:
    """Return the kind, namespace and name for a URL. The kind of a job is a string."""
    return find_kind(ref.kind) or find_recorded_kind(ref.kind) or ref.kind, ref.namespace, ref.name


def history_path(ref: Ref) -> str:
    return f"{_ganger_api_path(*path_parts_of(ref))}/history"


def _ganger_api_path(kind: Kind | str, namespace: str, name: str) -> str:
    plural, namespaced = (
        (quote(kind, safe=""), True) if isinstance(kind, str) else (kind.plural, kind.namespaced)
    )
    place = f"/namespaces/{quote(namespace, safe='')}" if namespaced else ""
    return f"{_API_PREFIX}{place}/{plural}/{quote(name, safe='')}"


def _parse_warning_headers(headers: Iterable[str]) -> list[str]:
    """The texts in HTTP `Warning` headers (RFC 7234)."""
    return [re.sub(r"\\(.)", r"\1", text) for header in headers for text in _WARNING.findall(header)]


def _error_from_response(response: BaseHTTPResponse, content: bytes) -> FromServer:
    try:
        status = json.loads(content)
        hint = f": set {TOKEN_ENV} to a valid one" if response.status == HTTPStatus.UNAUTHORIZED else ""
        return FromServer(status["reason"], status["message"] + hint)
    except ValueError, KeyError, TypeError:
        return FromServer(response.reason or "", f"the answer was {response.status} {response.reason}")


def _authorization_headers(server: SplitResult) -> list[tuple[str, str]]:
    """Return the bearer token header, if set. Raises CannotDo if it is malformed or would be exposed."""
    token = os.environ.get(TOKEN_ENV, "").strip()
    if not (token.isascii() and token.isprintable()):
        raise CannotDo(f"{TOKEN_ENV}: must be one line of ASCII")
    is_exposed = server.scheme == "http" and not is_loopback_host(server.hostname or "")
    if token and is_exposed and os.environ.get(WITHOUT_TLS_ENV) != "true":
        raise CannotDo(
            f"{TOKEN_ENV} is not sent to {mask_secrets(server.geturl())}, since others could read it without "
            f"TLS: use https://, unset {TOKEN_ENV}, or set {WITHOUT_TLS_ENV}=true if you trust the network"
        )
    return [("Authorization", f"Bearer {token}")] if token else []


def _tls_context() -> ssl.SSLContext:
    """Return a TLS context that trusts `GANGER_CA_FILE`, or else the system's CAs. Raises CannotDo."""
    file = os.environ.get(CA_FILE_ENV)
    try:
        return ssl.create_default_context(cafile=file or None)
    except OSError as error:
        raise CannotDo(f"{CA_FILE_ENV}: {file}: must be a certificate in PEM: {error.strerror}") from error


def _format_server_deadline(seconds: float) -> str:
    return f"{min(max(seconds, 0), LONGEST_SERVER_DEADLINE_S):.3f}"
