"""Opens sources: `ganger.open` determines which kind is meant, and `ganger.read_events` reads a log file."""

from collections.abc import Sequence
from dataclasses import replace
from os import PathLike, fspath
from pathlib import Path

from ganger.domain.events import Event
from ganger.domain.events.upcasters import EVENT_READER
from ganger.library.arguments import StrPath, silence_cli_output
from ganger.library.opened_cluster import OpenedCluster
from ganger.questions.errors import CannotDo
from ganger.questions.manifest_files import read_job_kinds
from ganger.questions.settings import (
    DEFAULT_CLUSTER,
    DEFAULT_NAMESPACE,
    DEFAULT_STORE,
    ObservedCluster,
    Settings,
)
from ganger.replay.sources import ArchivedLog
from ganger.store.location import is_store_location
lazy from ganger.sources.api_server.opening import resolve_cluster_access


def open(  # noqa: A001 - as in `gzip.open`
    source: StrPath | Sequence[StrPath] | None = None,
    *,
    cluster: str | None = None,
    context: str | None = None,
    kubeconfig: StrPath | None = None,
    namespace: str | None = None,
    kinds: StrPath | Sequence[StrPath] | None = None,
) -> OpenedCluster:
    """Open a cluster for questions. Nothing is written to it, and nothing is printed.

    `source` is what `ganger why -f` takes, such as an exported log or a saved cluster, or a list of saved
    files. It can also be the path or the URL of a store, in which `cluster` names one. Without a `source`,
    `context` and `kubeconfig` name a running cluster, as for kubectl. Names are looked for in `namespace`
    first. `kinds` are the files of `--kinds`. Raises GangerError, with the message of the command.
    """
    with silence_cli_output():
        settings = _settings_for_source(source, cluster, context, kubeconfig)
        if kinds is not None:
            settings = replace(settings, declarations=read_job_kinds(_as_path_list(kinds)))
        if (observed := settings.observed) is None:
            return OpenedCluster(settings, namespace or DEFAULT_NAMESPACE)
        if not observed.files:
            namespace = namespace or resolve_cluster_access(observed.context, observed.kubeconfig).namespace
        settings = replace(settings, observed=replace(observed, namespace=namespace))
        return OpenedCluster(settings, namespace or DEFAULT_NAMESPACE)


def _as_path_list(given: StrPath | Sequence[StrPath] | None) -> list[str]:
    return [fspath(each) for each in ([given] if isinstance(given, str | PathLike) else given or ())]


def _settings_for_source(
    source: StrPath | Sequence[StrPath] | None,
    cluster: str | None,
    context: str | None,
    kubeconfig: StrPath | None,
) -> Settings:
    places = _as_path_list(source)
    if bool(places) == (context is not None or kubeconfig is not None):
        raise CannotDo("give either a file or a store, or context= or kubeconfig= for a running cluster")
    if "" in places:
        raise CannotDo("source: the path is empty")
    if len(places) == 1 and is_store_location(places[0]):
        return Settings(places[0], DEFAULT_CLUSTER if cluster is None else cluster)
    if cluster is not None:
        raise CannotDo(f"cluster={cluster!r} names a cluster in a store, and the source is not a store")
    observed = ObservedCluster(
        tuple(map(Path, places)), context, None if kubeconfig is None else Path(kubeconfig)
    )
    return Settings(DEFAULT_STORE, DEFAULT_CLUSTER, observed)


def read_events(path: StrPath) -> list[Event]:
    """Return all events of an exported log, oldest first, for `fold` and `apply`. Raises GangerError."""
    log = ArchivedLog(path)
    with silence_cli_output():
        if log.beginning() is not None:
            raise CannotDo(
                f"{path}: the log must begin at position 1, but it was pruned or exported with --since"
            )
        return [EVENT_READER.decode_event(stored.type, stored.line) for stored in log.events()]
