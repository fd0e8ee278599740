"""Links between the pages, for the same cluster and the same moment. A form is made from a link, too."""

from collections.abc import Mapping
from urllib.parse import parse_qsl, quote, urlencode

from starlette.requests import Request

from ganger.api.access import CLUSTER_KEY
from ganger.api.tenants.texts import PageLink
from ganger.domain.kube.kinds import Kind, find_kind

DOCS = "/docs"
ROOT = "/ui"

OR_LATER = "orLater"
"""With this parameter, the page of an object that does not exist yet leads to its first moment."""


class Links:
    """Builds URLs that preserve a page's cluster and point in time (`at`, as typed; None for now)."""

    def __init__(self, request: Request, at: str | None) -> None:
        cluster = request.scope.get(CLUSTER_KEY)
        self._prefix = "" if cluster is None else _cluster_prefix(cluster)
        self._at = at

    def to(self, path: str = "", **query: object) -> str:
        """Link to the page at `path` below the root; parameters that are None or empty are left out."""
        return _build_url(f"{self._prefix}{ROOT}{path}", {"at": self._at} | query)

    def file(self, path: str) -> str:
        """Link to what is the same at all moments, such as a script."""
        return self.to(path, at=None)

    def api(self, path: str, **query: object) -> str:
        """Link to one of ganger's own routes; parameters that are None or empty are left out."""
        return _build_url(f"{self._prefix}/ganger/v1{path}", query)

    def docs(self) -> str:
        """Link to the page that describes the HTTP API."""
        return f"{self._prefix}{DOCS}"

    def cluster(self, name: str, *, is_own: bool) -> str:
        """Link to the first page of a cluster. Another one has its own log, so it opens in the present."""
        return first_page_of_cluster(name, self._at if is_own else None)

    def of(self, subject: str, **query: object) -> str:
        """Link to the page of the object `Kind/namespace/name`."""
        return self.to(_path_of_subject(subject), **query)

    def of_maybe_later(self, subject: str) -> str:
        """Link to the page of an object that may have been created after the moment."""
        return self.of(subject, **{OR_LATER: self._at and "true"})

    def event(self, position: int) -> str:
        """Link to the page of the event at `position`."""
        return self.to(f"/log/{position}")

    def event_stream_url(self, *, after: int) -> str:
        """Return the URL that streams events after a log position."""
        return f"{self._prefix}/ganger/v1/log?after={after}"

    def json(self, subject: str, what: str) -> str:
        """Link to the JSON route `what` (`why` or `history`) of an object."""
        query = "" if self._at is None else f"?{urlencode({'at': self._at})}"
        return f"{self._prefix}/ganger/v1{_path_of_subject(subject)}/{what}{query}"


def link_to_requested_page(request: Request, query: Mapping[str, object]) -> str:
    """Link to the page of `request` with another query; parameters that are None or empty are left out."""
    return _build_url(Links(request, None).to(request.url.path.removeprefix(ROOT)), query)


def first_page_of_cluster(name: str, at: str | None) -> str:
    return _build_url(f"{_cluster_prefix(name)}{ROOT}", {"at": at})


def form_of_link(link: str, *fields: str) -> tuple[str, list[tuple[str, str]]]:
    """Return the action and the hidden fields of a form that leads to `link` with other `fields`."""
    action, _, query = link.partition("?")
    return action, [(name, value) for name, value in parse_qsl(query) if name not in fields]


def _build_url(path: str, parameters: Mapping[str, object]) -> str:
    given = {name: value for name, value in parameters.items() if value not in (None, "")}
    return PageLink(path + (f"?{urlencode(given)}" if given else ""))


def _cluster_prefix(cluster: str) -> str:
    return PageLink(f"/clusters/{quote(cluster, safe='')}")


def _path_of_subject(subject: str) -> str:
    """Return the URL path for `Kind/namespace/name`. An unknown kind stays singular, which routes accept."""
    name, _, key = subject.partition("/")
    return object_path(
        find_kind(name) or Kind(name=name, versions=(), plural=quote(name.lower(), safe="")), key
    )


def object_path(kind: Kind, key: str) -> str:
    """Return an object's URL path, such as `/namespaces/ml/pods/train-0`."""
    *namespace, name = (quote(part, safe="") for part in key.split("/"))
    above = f"/namespaces/{namespace[0]}" if namespace else ""
    return f"{above}/{kind.plural}/{name}"
