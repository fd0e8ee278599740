"""Finds a job by its name or by a part of it, also if it has no Pods or is deleted.

Where no job is known as such, the answer is a Pod or a group, as `find_gangs_and_pods_of_job` and
`find_by_partial_name` find them.
"""

import shlex
from collections.abc import Callable, Iterator, Sequence
from difflib import get_close_matches
from itertools import islice

from ganger.advising.unread_kinds import describe_missing_rbac_rule, doubting_not_found, find_forbidden_kind
from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.lookup.deleted import MAX_DELETED
from ganger.history.lookup.find import (
    MAX_CANDIDATES,
    AmbiguousName,
    FoundObject,
    format_job_list,
    namesake_hints,
    with_date_of_cut,
)
from ganger.history.lookup.jobs import top_level_job_of
from ganger.history.lookup.made_by import find_gangs_and_pods_of_job, is_workload_kind, root_groups_or_pods_of
from ganger.history.lookup.partial_names import find_by_partial_name
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.jobs.ownership import (
    JobNode,
    namespaces_in,
    ownership_index_for,
    pods_and_groups_in,
)
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.objects import is_kind_read
from ganger.interpreting.workloads.undeclared_kinds import job_kinds_in
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of

NameMatch = Ref | list[FoundObject]
"""A job, or else Pods and groups."""


class JobFinder:
    """Finds jobs by name in `namespace`, then in all others unless `only` is set. Raises NotFound."""

    def __init__(self, cluster: ClusterView, state: State, namespace: str, *, only: bool) -> None:
        self._cluster, self._state, self._namespace, self._only = cluster, state, namespace, only
        self._readers = readers_in(state)

    def find_of_kind(self, kind: str, name: str) -> NameMatch:
        """Find the job `kind/name`, or else its Pods and groups. `kind` may be plural or a short name."""
        short = (each.declared.kind for each in self._readers.values() if kind in each.declared.kind.short)
        kind = next((each.singular for each in short if not is_workload_kind(kind)), kind)
        word = normalize_kind(kind)
        if found := self._jobs_named(word, name, self._namespace) or self._deleted_jobs(
            name, word, self._namespace
        ):
            return found[0]
        try:
            return self._shared_owner_or_matches(
                find_gangs_and_pods_of_job(self._cluster, self._state, kind, name, self._namespace, only=True)
            )
        except NotFound as error:
            if self._only:
                raise self._most_helpful_error(kind, name, error) from None
            if len(found := self._find_in_all_namespaces(word, name)) == 1:
                return found[0]
        try:
            return self._shared_owner_or_matches(
                find_gangs_and_pods_of_job(self._cluster, self._state, kind, name, self._namespace)
            )
        except NotFound as error:
            if len(found := self._deleted_jobs(name, word, None)) == 1:
                return found[0]
            raise self._most_helpful_error(kind, name, error) from None

    def find_in_namespace(self, kind: str, name: str) -> NameMatch:
        """Find the job `kind/name`. The error reveals nothing about other namespaces."""
        try:
            return self.find_of_kind(kind, name)
        except NotFound:
            if not is_workload_kind(kind):
                kind_named(kind)
            text = f'{kind} "{name}" not found in namespace {self._namespace}, and no Pod belongs to it'
            with doubting_not_found(self._state, self._namespace):
                raise with_date_of_cut(self._cluster.log, NotFound(text, name=name, kind=kind)) from None

    def find_of_any_kind(self, text: str) -> NameMatch:
        """Return the job, or the Pods and groups, whose name equals or contains `text`.

        A Pod or group with exactly this name wins over a job that is known only as an owner of Pods.
        """
        exact = self._top_level_jobs_matching(self._namespace, lambda name: name == text)
        read = [node.ref for node in exact if node.read is not None]
        is_taken = any(record.name == text for record in pods_and_groups_in(self._state, self._namespace))
        if not (read or is_taken):
            read = [node.ref for node in exact] or self._deleted_jobs(text, None, self._namespace)
        if read:
            return _require_single_job(text, read)
        try:
            matches = find_by_partial_name(self._cluster, self._state, text, self._namespace, only=self._only)
        except NotFound:
            if not (jobs := self._jobs_with_text_in_name(text)):
                raise
            others = (
                each for each in pods_and_groups_in(self._state, jobs[0].namespace) if text in each.name
            )
            if len(jobs) == 1 and any(
                top_level_job_of(self._cluster, self._state, each) != jobs[0] for each in others
            ):
                raise
            return _require_single_job(text, jobs)
        return matches if is_taken else self._prefer_job_over_matches(matches, text)

    def gangs_and_pods_of(self, job: Ref) -> list[FoundObject]:
        """Return a job's gangs and single Pods, waiting ones first; deleted ones only if no others exist."""
        cluster = self._cluster
        view = view_of(self._state, cluster.manifests_at, job, OwnerLookup.for_cluster(cluster))
        if roots := root_groups_or_pods_of(self._state, [*view.groups, *view.pods]):
            return [FoundObject(kind, key, f"{normalize_kind(job.kind)}/{job.name}") for kind, key in roots]
        try:
            return find_gangs_and_pods_of_job(
                cluster, self._state, job.kind, job.name, job.namespace, only=True
            )
        except NotFound as error:
            if not any(part.manifest for part in view.parts):
                raise
            title = f"{normalize_kind(job.kind)}/{job.key}"
            text = f"{title} has no Pods and no PodGroup: see `ganger why {shlex.quote(title)}`"
            raise NotFound(text, name=job.name, kind=job.kind) from error

    def _prefer_job_over_matches(self, matches: list[FoundObject], text: str) -> NameMatch:
        """Return `matches`, or a job that fits `text` better: their owner, or one in our namespace."""
        place = Ref.parse(matches[0].subject)
        if place.name == text and place.namespace in ("", self._namespace):
            return matches
        record = self._pod_or_group_of(matches[0])
        owner = None if record is None else top_level_job_of(self._cluster, self._state, record)
        for namespace in dict.fromkeys((self._namespace, place.namespace)):
            jobs = [
                node.ref
                for node in self._top_level_jobs_matching(namespace, lambda name: text in name)
                if node.read is not None or (node.ref.name == text != place.name)
            ]
            if len(jobs) == 1 and (owner in (None, jobs[0]) or namespace != place.namespace):
                return jobs[0]
        return matches

    def _shared_owner_or_matches(self, matches: list[FoundObject]) -> NameMatch:
        """Return the job that owns all `matches` (also by label, as a TrainJob does), else `matches`."""
        records = [self._pod_or_group_of(each) for each in matches]
        jobs = {each and top_level_job_of(self._cluster, self._state, each) for each in records}
        job = jobs.pop()
        return matches if jobs or job is None or job not in self._jobs_in_namespace(job.namespace) else job

    def _pod_or_group_of(self, found: FoundObject) -> Pod | Group | None:
        record = record_of(self._state, found.kind.name, found.key)
        return record if isinstance(record, Pod | Group) else None

    def _jobs_in_namespace(self, namespace: str) -> dict[Ref, JobNode]:
        return ownership_index_for(self._state, OwnerLookup.for_cluster(self._cluster), namespace).jobs

    def _jobs_named(self, word: str, name: str, namespace: str) -> list[Ref]:
        """Return the jobs with this name whose kind matches `word`; an exact match of the kind first."""
        nodes = [node for node in self._jobs_of_kind(word, namespace) if node.ref.name == name]
        return [
            node.ref for node in sorted(nodes, key=lambda node: normalize_kind(node.owner.qualified) != word)
        ]

    def _jobs_of_kind(self, word: str, namespace: str) -> Iterator[JobNode]:
        return (
            node
            for node in self._jobs_in_namespace(namespace).values()
            if _word_matches_kind(node.owner.qualified, word)
        )

    def _find_in_all_namespaces(self, word: str, name: str) -> list[Ref]:
        return [
            ref for place in namespaces_in(self._state) for ref in self._jobs_named(word, name, place)[:1]
        ]

    def _top_level_jobs_matching(self, namespace: str, fits: Callable[[str], bool]) -> list[JobNode]:
        nodes = (node for node in self._jobs_in_namespace(namespace).values() if fits(node.ref.name))
        return [node for node in nodes if not any(fits(above.ref.name) for above in node.owner_chain[1:])]

    def _jobs_with_text_in_name(self, text: str) -> list[Ref]:
        """Return the jobs whose name contains `text`, from the first search that finds any.

        The order is: the finder's namespace, all namespaces, deleted jobs. An exact name of an existing job
        wins.
        """
        for places in [self._namespace], [] if self._only else namespaces_in(self._state):
            if found := [
                node.ref
                for place in places
                for node in self._top_level_jobs_matching(place, lambda name: text in name)
            ]:
                return [ref for ref in found if ref.name == text] or found
        found = self._deleted_jobs(text, None, self._namespace, in_part=True)
        return found or ([] if self._only else self._deleted_jobs(text, None, None, in_part=True))

    def _deleted_jobs(
        self, name: str, word: str | None, namespace: str | None, *, in_part: bool = False
    ) -> list[Ref]:
        """Return the deleted jobs with this name, of the kind `word` (None: of any kind)."""
        log = self._cluster.log
        deleted: list[Ref] = []
        kinds = (kind for kind in job_kinds_in(self._state) if kind in self._state.read_objects)
        for kind in dict.fromkeys(each.partition(".")[0] for each in kinds if _word_matches_kind(each, word)):
            if in_part or namespace is None:
                keys = log.search_object_keys(
                    kind, name, page=MAX_DELETED, namespace=namespace, newest_first=True
                )
            else:
                keys = iter([f"{namespace}/{name}"])
            refs = (Ref.parse(f"{kind}/{key}") for key in keys)
            named = (ref for ref in refs if name == ref.name or (in_part and name in ref.name))
            deleted += islice(filter(self._is_job_deleted, named), MAX_CANDIDATES + 1)
        return deleted

    def _is_job_deleted(self, ref: Ref) -> bool:
        events = self._cluster.log.history(ref.subject, until=self._state.position, newest_first=True)
        return ref not in self._jobs_in_namespace(ref.namespace) and any(
            each.type == "ObjectGone" for each in events
        )

    def _most_helpful_error(self, kind: str, name: str, error: NotFound) -> NotFound:
        return (
            self._find_missing_rbac_error(kind, name) or self._not_found_error_with_hints(kind, name) or error
        )

    def _find_missing_rbac_error(self, kind: str, name: str) -> NotFound | None:
        """Build a NotFound naming the RBAC rule needed to read jobs of `kind`; None if none is missing."""
        word = normalize_kind(kind)
        declared = next(
            (each.declared for key, each in self._readers.items() if normalize_kind(key) == word), None
        )
        if declared is not None and is_kind_read(self._state, declared, self._namespace):
            return None
        unread = find_forbidden_kind(self._state, word) if declared is None else declared.kind
        if unread is None or (rule := describe_missing_rbac_rule(self._state, [unread])) is None:
            return None
        text = f"no Pod and no PodGroup in namespace {self._namespace} belongs to {word}/{name}"
        return NotFound(f"{text}, and {unread.plural} were not read: {rule}", name=name, kind=kind)

    def _not_found_error_with_hints(self, kind: str, name: str) -> NotFound | None:
        """Build a NotFound that suggests similar jobs; None if no job of this `kind` was read."""
        word = normalize_kind(kind)
        read = (
            each
            for each in job_kinds_in(self._state)
            if each in self._state.read_objects or each not in self._readers
        )
        if not any(_word_matches_kind(each, word) for each in read):
            return None
        similar = get_close_matches(
            name, sorted(node.ref.name for node in self._jobs_of_kind(word, self._namespace))
        )
        hints = [f"similar: {', '.join(f'{word}/{each}' for each in similar)}"] if similar else []
        hints = namesake_hints([ref.namespace for ref in self._find_in_all_namespaces(word, name)]) or hints
        text = f"no Pod and no PodGroup in namespace {self._namespace} belongs to {word}/{name}"
        message = "; ".join([f"{text}, and no such object was read", *hints])
        return with_date_of_cut(self._cluster.log, NotFound(message, name=name, kind=kind))


def _word_matches_kind(qualified: str, word: str | None) -> bool:
    """Return whether the user's `word` names this kind. `job` also matches Volcano's Job; None, all."""
    return word in (None, normalize_kind(qualified), qualified.partition(".")[0].lower())


def _require_single_job(text: str, jobs: Sequence[Ref]) -> Ref:
    if len(jobs) == 1:
        return jobs[0]
    raise AmbiguousName(f"{text!r} can be {format_job_list(jobs)}: give one of them", name=text)
