"""The one resolver of names, for the command, the server, the page's search, Python and MCP.

A name is `NAME`, `KIND/NAME`, `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`. Of two words, the first is a kind if
the cluster has had such an object, and else a namespace. `history/lookup/` does the searching.
"""

import shlex
from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from functools import cached_property, partial
from itertools import chain, product

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind, find_kind, kind_named
from ganger.domain.kube.phrase import Audience, Ref, always_visible
from ganger.domain.kube.wording import count_noun, nearest_name
from ganger.questions.notes import print_note
from ganger.questions.targets import NamedObject, NameQuery, split_name
lazy from ganger.advising.unread_kinds import doubting_not_found
lazy from ganger.domain.state.state import State
lazy from ganger.history.gaps import add_gaps_to_not_found
lazy from ganger.history.job_subjects import find_owning_job
lazy from ganger.history.lookup.absent_gangs import find_declaration, may_be_absent
lazy from ganger.history.lookup.find import (
    AmbiguousName,
    FoundObject,
    find_of_stored_kind,
    gangs_of_workload,
    not_found_with_hint,
    with_date_of_cut,
)
lazy from ganger.history.lookup.gang_declarations import GangDeclaration
lazy from ganger.history.lookup.made_by import is_workload_kind
lazy from ganger.history.lookup.named_jobs import JobFinder
lazy from ganger.history.lookup.namespaces import current_namespaces, has_had_namespace
lazy from ganger.history.lookup.recorded_kinds import find_recorded_kind, find_recorded_object
lazy from ganger.history.stops import stops_of_job
lazy from ganger.history.times.moments import Moment
lazy from ganger.history.times.present import present_time
lazy from ganger.interpreting.describing.stop_words import describe_last_eviction
lazy from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind
lazy from ganger.interpreting.workloads.jobs.owners import owning_job_of
lazy from ganger.why.case.past_cluster import PastCluster
lazy from ganger.worker.cluster_view import ClusterView


class Purpose(StrEnum):
    """What a name is looked up for.

    `why` takes a job or an object. `history` also takes recorded objects, such as quotas. `object` gives a
    job's gang or Pod instead of the job.
    """

    WHY = "why"
    HISTORY = "history"
    OBJECT = "object"


class ResolvedName(msgspec.Struct, frozen=True):
    """What a name means."""

    subject: str
    """The job or the object, as `Kind/namespace/name` or `Kind/name`."""
    job: str | None = None
    """The subject of the job that was named. None if the name is that of another object."""
    notes: tuple[str, ...] = ()
    """Sentences on how an incomplete name was understood."""
    gang: str | None = None
    """The name that was given, if it is that of a gang without Pods, which the `job` declares."""

    def has_whole_name(self, name: str) -> bool:
        return name in (self.named.name, self.gang)

    @property
    def ref(self) -> Ref:
        return Ref.parse(self.subject)

    @property
    def named(self) -> Ref:
        """Return what the user has named: the job, also if the subject is its gang or Pod."""
        return Ref.parse(self.job or self.subject)

    @property
    def stored_object(self) -> NamedObject:
        """Return the subject as an object of a kind that ganger serves. Raises NotFound for a job."""
        return NamedObject(kind_named(self.ref.kind), self.ref.namespace, self.ref.name)


def resolve_name(
    cluster: ClusterView, target: NameQuery, purpose: Purpose, at: Moment | None = None
) -> ResolvedName:
    """Return what the user has named, now or as of `at`, and print its notes. Raises NotFound, WrongUse."""

    def load_state() -> State:
        return cluster.state if at is None else cluster.state_at(at.position)

    with add_gaps_to_not_found(cluster, present_time(cluster) if at is None else at.now):
        resolved = NameResolver(cluster, purpose, load_state).resolve(target)
    for note in resolved.notes:
        print_note(note)
    return resolved


def resolve_history_target(cluster: ClusterView, target: NameQuery, at: Moment | None = None) -> Ref:
    """Return the job or the object whose history the user has named. Raises NotFound, WrongUse."""
    return resolve_name(cluster, target, Purpose.HISTORY, at).ref


class NameResolver:
    """Resolves names in one cluster, also those of deleted objects."""

    def __init__(self, cluster: ClusterView, purpose: Purpose, load_state: Callable[[], State]) -> None:
        self._cluster = cluster
        self._purpose = purpose
        self._load_state = load_state
        self._sees: Callable[[str], bool] = always_visible

    @cached_property
    def _state(self) -> State:
        return self._load_state()

    def resolve(self, target: NameQuery) -> ResolvedName:
        """Return what `target` means. Raises NotFound, and WrongUse if it has none of the forms."""
        kind, namespace, name = split_name(target.words)
        if namespace is not None:
            return self._find(kind, namespace, name, only=True)
        try:
            return self._find(kind, target.namespace, name, only=target.only)
        except NotFound as error:
            has_slash = any("/" in word for word in target.words)
            if kind is None or not has_slash:
                raise
            return self._find_with_word_as_namespace(kind, name, error)

    def _find_with_word_as_namespace(self, word: str, name: str, error_as_kind: NotFound) -> ResolvedName:
        """Resolve `word/name`. If that fails too, raise the error of the likelier meaning of `word`."""
        if not self._is_namespace(word):
            raise self._with_unknown_namespace(word, name, error_as_kind) from None
        try:
            resolved = self._find(None, word, name, only=True)
        except NotFound:
            if is_well_known_kind(word):
                raise error_as_kind from None
            raise
        if resolved.ref.namespace != word:  # a name without a kind also finds nodes
            raise NotFound(f"nothing in namespace {word} has {name!r} in its name", name=name) from None
        return resolved

    def _is_namespace(self, word: str) -> bool:
        return has_had_namespace(self._cluster, self._state, word)

    def _with_unknown_namespace(self, word: str, name: str, error: NotFound) -> NotFound:
        is_kind_unknown = error.kind == word and not error.name
        if not is_kind_unknown:
            return error
        text = f'{error}, nor a namespace "{word}"'
        if meant := nearest_name(word, current_namespaces(self._state)):
            text = f'"{word}" is neither a kind nor a namespace; did you mean {meant}/{name}?'
        return NotFound(text, kind=word)

    def _find(self, kind_word: str | None, namespace: str, name: str, *, only: bool) -> ResolvedName:
        """Search `namespace`, and unless `only` is set, then all others.

        The whole name of a gang without Pods wins over a part of another name, and over another namespace.
        """
        may_be_gang = kind_word is None or find_stored_kind(kind_word) is POD_GROUP
        if not may_be_gang:
            return self._find_logged(kind_word, namespace, name, only=only)
        places = [namespace] if only else [namespace, None]
        try:
            resolved = self._find_logged(kind_word, namespace, name, only=only)
        except NotFound as error:
            if declared := self._find_declared(places, name, search=not isinstance(error, AmbiguousName)):
                return declared
            raise
        named = resolved.named
        if named.name in (name, name.lower()):
            if named.kind != POD_GROUP.name:
                return resolved
            places = [namespace, named.namespace]
        elif named.namespace == namespace:
            places = [namespace]
        return self._find_declared(places, name, search=False) or resolved

    def find_job_for_gang(self, namespace: str, name: str, position: int | None) -> ResolvedName | None:
        """Return the job that stands for the PodGroup in a URL's path; None if it stands for itself."""
        is_absent = partial(may_be_absent, self._cluster.log, f"{namespace}/{name}", position)
        if not is_absent(after_deletion=self._purpose is Purpose.WHY):
            return None
        return self._find_declared([namespace], name, search=is_absent(after_deletion=False))

    def _find_declared(self, places: Sequence[str | None], name: str, *, search: bool) -> ResolvedName | None:
        """Find the job that declares a gang without Pods. A deleted gang keeps its own history."""
        find = partial(
            find_declaration, self._cluster.log, self._state, after_deletion=self._purpose is Purpose.WHY
        )
        for is_search, place, gang in dict.fromkeys(product((False, search), places, (name, name.lower()))):
            declaration = find(place, gang, search=is_search)
            if declaration is not None and self._sees(declaration.job.subject):
                return self._resolve_declaration(gang, declaration)
        return None

    def _resolve_declaration(self, gang: str, declaration: GangDeclaration) -> ResolvedName:
        job = declaration.job
        title = f"{job.kind.lower()}/{job.key}"
        note = f"the gang {gang} has no Pods, so this is about {title}, which declares it"
        if self._purpose is not Purpose.OBJECT:
            return ResolvedName(job.subject, job.subject, (note,), gang)
        hint = f"see `ganger why {shlex.quote(title)}`"
        text = f"the gang {gang} has no Pods and no PodGroup; {title} declares it: {hint}"
        no_object = NotFound(text, name=gang, group=POD_GROUP.group, kind=POD_GROUP.plural)
        if not declaration.is_sole:
            raise no_object
        try:
            made = JobFinder(self._cluster, self._state, job.namespace, only=True).gangs_and_pods_of(job)
        except NotFound:
            raise no_object from None
        first = self._first_match(job.name, made)
        return ResolvedName(first.subject, job.subject, (note, *first.notes), gang)

    def _find_logged(self, kind_word: str | None, namespace: str, name: str, *, only: bool) -> ResolvedName:
        if kind_word is None:
            return self._find_job(None, namespace, self._name_to_look_up(name), only=only)
        if (kind := find_stored_kind(kind_word)) is not None:
            name = self._name_to_look_up(name) if kind is POD_GROUP else name.lower()
            return self._find_stored_object(kind, namespace, name, only=only)
        if self._purpose is Purpose.HISTORY and (kind := find_recorded_kind(kind_word)) is not None:
            return ResolvedName(
                find_recorded_object(self._cluster.log, kind, namespace, name, only=only).subject
            )
        return self._find_job(kind_word, namespace, name.lower(), only=only)

    def _name_to_look_up(self, name: str) -> str:
        """Return a typed name in lower case, unless a gang has it as typed: its label can have capitals."""
        if name == name.lower():
            return name
        logged = self._cluster.log.search_object_keys(POD_GROUP.name, name, page=100)
        keys = chain(self._state.groups, logged)
        is_name_of_gang = any(name in key and self._sees(f"{POD_GROUP.name}/{key}") for key in keys)
        return name if is_name_of_gang else name.lower()

    def _find_stored_object(self, kind: Kind, namespace: str, name: str, *, only: bool) -> ResolvedName:
        match = find_of_stored_kind(self._cluster, self._state, kind, namespace, name, only=only)
        if match is None:
            raise self._missing_object_error(kind, kind.key_of(namespace, name))
        notes: tuple[str, ...] = ()
        if match.key != kind.key_of(namespace, name):
            notes = (f"{name} is {kind.singular}/{match.key}",)
        stands_for_gangs = match.kind is WORKLOAD and self._purpose is Purpose.WHY
        if stands_for_gangs and (gangs := gangs_of_workload(self._cluster, self._state, match.key)):
            note = f"workload/{match.key} has podgroup/{gangs[0]}{_and_others(gangs, 'gang')}"
            return ResolvedName(f"{POD_GROUP.name}/{gangs[0]}", notes=(*notes, note))
        return ResolvedName(match.subject, notes=notes)

    def _missing_object_error(self, kind: Kind, key: str) -> NotFound:
        if self._purpose is Purpose.WHY:
            return PastCluster(self._cluster, self._state, self._state.at).explain_not_found(kind, key)
        return with_date_of_cut(self._cluster.log, not_found_with_hint(self._state, kind, key))

    def _find_job(self, kind_word: str | None, namespace: str, name: str, *, only: bool) -> ResolvedName:
        """Find a job, or else what is left of it. Without a kind, also find a gang, a Pod or a node."""
        finder = JobFinder(self._cluster, self._state, namespace, only=only)
        with doubting_not_found(self._state, namespace if only else ""):
            match = (
                finder.find_of_any_kind(name) if kind_word is None else finder.find_of_kind(kind_word, name)
            )
        if not isinstance(match, Ref):
            return self._resolve_matches(kind_word, name, match)
        if self._purpose is Purpose.OBJECT:
            return replace(self._first_match(name, finder.gangs_and_pods_of(match)), job=match.subject)
        if kind_word is not None and match.key == f"{namespace}/{name}":
            return ResolvedName(match.subject, match.subject)
        return _job_with_note(name, match)

    def _resolve_matches(
        self, kind_word: str | None, name: str, matches: Sequence[FoundObject]
    ) -> ResolvedName:
        """Return the first match. A history is that of its whole job, if that job was named."""
        if self._purpose is Purpose.HISTORY and matches[0].asked:
            member = Ref.parse(matches[0].subject)
            if (job := find_owning_job(self._cluster, member, kind_word, name)) != member:
                return _job_with_note(name, job)
        return self._first_match(name, matches)

    def _first_match(self, name: str, matches: Sequence[FoundObject]) -> ResolvedName:
        first = matches[0]
        subject_and_verb = (f"{first.asked} created") if first.asked else f"{name} is"
        notes = [f"{subject_and_verb} {first.kind.singular}/{first.key}{_and_others(matches, 'object')}"]
        is_pod_of_job = first.kind is POD and not first.key.endswith(f"/{name}")
        if is_pod_of_job and (eviction := self._describe_last_eviction(name, first.key)):
            notes.append(f"of its deleted Pods, {eviction}")
        return ResolvedName(first.subject, notes=tuple(notes))

    def _describe_last_eviction(self, job_name: str, pod: str) -> str:
        """Describe the last recorded eviction in the Pod's job; empty for none, or a job of another name."""
        if not self._cluster.is_observed or pod not in self._state.pods:
            return ""
        job = owning_job_of(self._cluster.manifest_at(self._state.pods[pod].manifest)["metadata"])
        if job is None or Ref.parse(job).name != job_name:
            return ""
        stops = stops_of_job(self._cluster, self._state, Ref.parse(job))
        return Audience(sees=self._sees).render(describe_last_eviction(stops, names_pods=True))


def _job_with_note(name: str, job: Ref) -> ResolvedName:
    return ResolvedName(job.subject, job.subject, (f"{name} is {job.kind.lower()}/{job.key}",))


def _and_others(matches: Sequence[object], noun: str) -> str:
    return f", and {count_noun(len(matches) - 1, f'other {noun}')}" if len(matches) > 1 else ""


def is_well_known_kind(word: str) -> bool:
    """Return True if `word` is a kind in every cluster, unlike that of a custom job."""
    return bool(find_stored_kind(word) or is_workload_kind(word) or find_recorded_kind(word))


def require_objects_exist(cluster: ClusterView, targets: Iterable[NamedObject]) -> list[tuple[Kind, str]]:
    """Return each target's kind and key. Raises NotFound, with a hint if it is in another namespace."""
    found = [(target.kind, target.key) for target in targets]
    for kind, key in found:
        if cluster.get_object(kind, key) is None:
            raise not_found_with_hint(cluster.state, kind, key)
    return found


def find_stored_kind(name: str) -> Kind | None:
    """Return the Kind for a name such as `pod` or `podgroup.scheduling.volcano.sh`; None for job kinds."""
    if "." not in name:
        return find_kind(name)
    short, _, group = name.lower().partition(".")
    kind = find_kind(short)
    return kind if kind is not None and adapter_for_kind(group, kind.name) else find_kind(name)
