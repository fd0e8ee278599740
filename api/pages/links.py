"""Links between the pages, for the same cluster and the same moment."""

from collections.abc import Mapping, Sequence
from urllib.parse import quote, urlencode

from starlette.requests import Request

from ganger.api.cluster_prefix import KEY
from ganger.api.tenants.texts import PageLink
from ganger.domain.kube.kinds import Kind, known_kind

ROOT = "/ui"


class Links:
    """The links on one page. `at` is the moment that it shows, as the user wrote it; None for now."""

    def __init__(self, request: Request, at: str | None) -> None:
        cluster = request.scope.get(KEY)
        self._prefix = "" if cluster is None else _prefix_of(cluster)
        self._at = at

    def to(self, path: str = "", **query: object) -> str:
        """The page at `path` below the root; parameters that are None or empty are left out."""
        return _link(f"{self._prefix}{ROOT}{path}", {"at": self._at} | query)

    def api(self, path: str, **query: object) -> str:
        """One of ganger's own routes, with the same rule for parameters."""
        return _link(f"{self._prefix}/ganger/v1{path}", query)

    def cluster(self, name: str) -> str:
        """The first page of another cluster."""
        return _prefix_of(name) + self.to().removeprefix(self._prefix)

    def of(self, subject: str, **query: object) -> str:
        """The page of the object `Kind/namespace/name`."""
        return self.to(_path_of_subject(subject), **query)

    def events(self, subjects: Sequence[str], *, after: int) -> str:
        """The events about `subjects` after a position; all events if there are no subjects."""
        return f"{self._prefix}/ganger/v1/log?{urlencode({'after': after, 'subject': subjects}, doseq=True)}"

    def json(self, subject: str, what: str) -> str:
        """The same as JSON: the route for `what` of an object, `why` or `history`."""
        query = "" if self._at is None else f"?{urlencode({'at': self._at})}"
        return f"{self._prefix}/ganger/v1{_path_of_subject(subject)}/{what}{query}"


def _link(path: str, parameters: Mapping[str, object]) -> str:
    given = {name: value for name, value in parameters.items() if value not in (None, "")}
    return PageLink(path + (f"?{urlencode(given)}" if given else ""))


def _prefix_of(cluster: str) -> str:
    return PageLink(f"/clusters/{quote(cluster, safe='')}")


def _path_of_subject(subject: str) -> str:
    """A job can be of any kind, whose plural may not be known. Routes take the singular, too."""
    name, _, key = subject.partition("/")
    return path_of(known_kind(name) or Kind(name=name, versions=(), plural=quote(name.lower(), safe="")), key)


def path_of(kind: Kind, key: str) -> str:
    """The path of an object, as in ganger's own routes."""
    *namespace, name = (quote(part, safe="") for part in key.split("/"))
    above = f"/namespaces/{namespace[0]}" if namespace else ""
    return f"{above}/{kind.plural}/{name}"
