"""Finds the recorded objects that are neither jobs nor served by ganger, such as quotas and queues."""

from functools import cache

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import Kind, find_kind, not_found_error
from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.find import logged_namespaces_of, namesake_hints, with_date_of_cut
from ganger.store.log_reader import LogReader
lazy from ganger.interpreting.workloads.jobs.job_kind import JOB_KIND
lazy from ganger.interpreting.workloads.jobs.registry import READER_OF
lazy from ganger.interpreting.workloads.read_kinds.published_policy import LEASE
lazy from ganger.interpreting.workloads.registry import READ_KINDS


def find_recorded_kind(text: str) -> Kind | None:
    """Look up such a kind by a name that kubectl accepts, with or without its API group."""
    name, _, group = text.lower().partition(".")
    if find_kind(name) is not None:
        return None
    kinds = (kind for kind in _kinds_other_than_jobs() if group in ("", kind.group))
    return next((kind for kind in kinds if name in (kind.singular, kind.plural, *kind.short)), None)


@cache
def _kinds_other_than_jobs() -> list[Kind]:
    return [each.kind for each in (*READ_KINDS, JOB_KIND, LEASE) if each.name not in READER_OF]


def find_recorded_object(log: LogReader, kind: Kind, namespace: str, name: str, *, only: bool) -> Ref:
    """Return the object in `namespace`, or, unless `only` is set, in the one namespace that has had it.

    Raises NotFound, which names the namespaces that have had it.
    """
    in_namespace = Ref(kind.name, namespace if kind.namespaced else "", name)
    if any(log.history(in_namespace.subject, limit=1)):
        return in_namespace
    homes = logged_namespaces_of(log, kind, name)
    if not homes:
        raise with_date_of_cut(log, not_found_error(kind, name))
    if len(homes) == 1 and not only:
        return Ref(kind.name, homes[0], name)
    message = "; ".join([not_found_error(kind, name).message, *namesake_hints(homes)])
    raise with_date_of_cut(log, NotFound(message, name=name, group=kind.group, kind=kind.plural))
