"""What to say if a namespace has no results: whether it is misspelt, and which namespaces have results.

A server is asked with the user's own rights, so a hint names only the namespaces that the user may see.
"""

import re
import sys
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager

import click

from ganger.cli.errors import FromServer
from ganger.domain.errors import NotFound
from ganger.domain.kube.wording import HIDDEN, nearest_name
from ganger.questions.notes import print_note
from ganger.questions.settings import DEFAULT_NAMESPACE
lazy from ganger.cli.source.client import Client
lazy from ganger.history.lookup.namespaces import current_namespaces, has_had_namespace
lazy from ganger.worker.cluster_view import ClusterView


def print_namespace_hints(
    source: ClusterView | Client,
    namespace: str,
    find_results: Callable[[], Iterable[str]],
    *,
    advice: str = "use -n or -A",
) -> None:
    """Print the notes that follow an empty answer for `namespace`.

    `source` is the attribute of that name of a backend. `find_results` repeats the question for all
    namespaces, and returns the namespace of each result.
    """
    from ganger.history.lookup.find import found_in_namespaces_text

    sys.stdout.flush()  # the notes follow the answer, also if both go to one file
    others = _names_if_allowed(find_results) - {namespace, HIDDEN, ""}
    if meant := _find_meant_namespace(source, namespace, others):
        print_note(_describe_misspelling(namespace, meant))
    if others:
        print_note(f"{found_in_namespaces_text(sorted(others))}: {advice}")


@contextmanager
def explaining_unknown_namespace(source: ClusterView | Client) -> Iterator[None]:
    """If an object is not found, and the command's `-n` is misspelt, make the error name the right one."""
    try:
        yield
    except (NotFound, FromServer) as error:
        context = click.get_current_context(silent=True)
        namespace = context.params.get("namespace") if context else None
        if not namespace or error.reason != NotFound.reason:
            raise
        meant = _find_meant_namespace(source, namespace, ())
        if meant is None or meant in re.split("[ ,;]", str(error)):
            raise
        unknown = _describe_misspelling(namespace, meant)
        if isinstance(error, FromServer):
            raise FromServer(error.reason, f"{error.message}; {unknown}") from error
        raise NotFound(f"{error}; {unknown}", name=error.name, group=error.group, kind=error.kind) from error


def _describe_misspelling(namespace: str, meant: str) -> str:
    return f"namespace {namespace} is unknown; did you mean {meant}?"


def _find_meant_namespace(
    source: ClusterView | Client, namespace: str, others: Collection[str]
) -> str | None:
    """Return the namespace that was likely meant; None if `namespace` is known, or no name is near it."""
    if namespace == DEFAULT_NAMESPACE:
        return None
    if isinstance(source, ClusterView):
        known = _namespaces_of_cluster(source, namespace)
    else:
        known = _namespaces_of_server(source, namespace)
    if not known or namespace in known:
        return None
    return nearest_name(namespace, {*known, *others})


def _namespaces_of_cluster(cluster: ClusterView, asked: str) -> set[str]:
    """Return the namespaces that the cluster has now, and `asked` if it had that earlier."""
    known = current_namespaces(cluster.state)
    if has_had_namespace(cluster, cluster.state, asked):
        known.add(asked)
    return known


def _namespaces_of_server(client: Client, asked: str) -> set[str]:
    """Return the server's Namespaces. If they lack `asked`, add the namespaces that have had a job."""
    known = _names_if_allowed(client.namespace_names)
    if asked not in known:  # a simulated cluster needs no Namespace objects
        known |= _names_if_allowed(lambda: (each.name for each in client.report({}).groups))
    return known


def _names_if_allowed(find_names: Callable[[], Iterable[str]]) -> set[str]:
    """Return no names if the server refuses: the user has not asked for them, and may lack the right."""
    try:
        return set(find_names())
    except FromServer as refusal:
        if refusal.reason not in ("Forbidden", "NotFound"):
            raise
        return set()
