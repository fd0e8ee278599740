"""Which changes of a cluster can change why a job waits, and which of its rejections say the same.

The job's shape says which changes of the cluster concern it (`JobNeeds`). The shape changes when a Pod is
unlike the earlier Pods, or a spec is edited.
"""

from bisect import bisect
from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from operator import itemgetter

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.node_selectors import Requirement, equals_requirement, selects_labels
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.state.group_terms import scheduled_manifest
from ganger.domain.state.stored_manifests import SpecCache, read_pod
from ganger.history.change_ranges import ChangeRanges
from ganger.history.followed_pods import decode_in_order
from ganger.history.lasting_changes import namespace_concerned_by
from ganger.history.logged_rejections import LoggedRejection
from ganger.interpreting.describing.rejection_reasons import attempt_likeness, general_words
from ganger.interpreting.findings.changes import Change
from ganger.store.chain import StoredEvent


@dataclass(frozen=True)
class JobNeeds:
    """The parts of a cluster on which a job depends.

    `rules` has the JSON of the objects that select its nodes. Without `rules`, or with claims, each label of
    a node can matter. Without `shapes`, each pool can.
    """

    namespace: str
    rules: tuple[bytes, ...] = ()
    shapes: tuple[PodShape, ...] = ()
    has_claims: bool = False

    def is_concerned_by(self, change: Change) -> bool:
        """Return False for other namespaces, other pools of nodes, and labels that nothing names."""
        if change.kind != NODE.name:
            return change.is_of_service or namespace_concerned_by(change) in ("", self.namespace)
        match change.fields[0].path if change.fields else ():
            case ("metadata", "labels" | "annotations", str(key)):
                name = canonical_json(key)
                return self.has_claims or not self.rules or any(name in each for each in self.rules)
            case _ if self.shapes and change.pool:
                key, _, value = change.pool.partition("=")
                return any(_may_select(shape, {key: value}) for shape in self.shapes)
            case _:
                return True


def _may_select(shape: PodShape, labels: Mapping[str, str]) -> bool:
    """Whether a Pod may select a node of which only some `labels` are known."""

    def may_meet(requirements: Iterable[Requirement]) -> bool:
        return selects_labels(tuple(each for each in requirements if each.key in labels), labels)

    if not may_meet(equals_requirement(key, value) for key, value in shape.node_selector):
        return False
    return shape.required is None or any(may_meet(term.labels) for term in shape.required)


class RelevantChanges:
    """The changes of the cluster that concern a job. `events` are those of the job, its groups and Pods."""

    def __init__(self, namespace: str, events: Iterable[StoredEvent], changes: ChangeRanges) -> None:
        self._namespace = namespace
        self._events = events
        self._changes = changes

    def go_on_with(self, changes: ChangeRanges) -> None:
        """Take the changes of a log that has grown, but not by an event of the job."""
        self._changes = changes

    def changes_between(self, after: int, before: int) -> Iterator[Change]:
        """Yield the changes of the cluster that concern the job, in order. Both positions are exclusive."""
        changes = self._changes.between(after, before, self._namespace)
        return (each for each in changes if self.needs_at(each.position).is_concerned_by(each))

    def needs_at(self, position: int) -> JobNeeds:
        return self._needs[bisect(self._needs, position, key=itemgetter(0)) - 1][1]

    @cached_property
    def _needs(self) -> list[tuple[int, JobNeeds]]:
        """The positions at which the job's shape changed, each with the needs from then on."""
        shape = _JobShape(self._namespace)
        needs = [(0, shape.needs)]
        for event in decode_in_order(self._events):
            is_edit = shape.apply(event.payload)
            if is_edit:
                needs.append((event.position, shape.needs))
        return needs


class _JobShape:
    """Follows what a job asks for."""

    def __init__(self, namespace: str) -> None:
        self._pod_specs = SpecCache()
        self._likenesses: set[Hashable] = set()
        self._specs: dict[tuple[str, str], object] = {}
        self._needs = JobNeeds(namespace)

    @property
    def needs(self) -> JobNeeds:
        """Without a Pod, the rules are incomplete: a queue can still add selectors."""
        return self._needs if self._likenesses else JobNeeds(self._needs.namespace)

    def apply(self, payload: ev.Payload) -> bool:
        """Return True if the event changes the shape."""
        match payload:
            case ev.PodAdded(object=manifest) | ev.PodUpdated(object=msgspec.Raw() as manifest):
                return self._add_pod(manifest)
            case ev.Added() | ev.Updated(object=msgspec.Raw()):
                return self._set_spec(ev.kind_of(payload), payload.key, scheduled_manifest(payload))
            case ev.ObjectObserved():
                return self._set_spec(payload.kind, payload.key, payload.object)
            case _:
                return False

    def _add_pod(self, manifest: msgspec.Raw) -> bool:
        spec = self._pod_specs.read(read_pod(manifest))
        likeness = (
            spec.shape,
            spec.priority,
            spec.preemption_policy,
            spec.scheduler,
            spec.volumes,
            spec.entries,
        )
        if likeness in self._likenesses:
            return False
        self._likenesses.add(likeness)
        needs = self._needs
        self._needs = replace(
            needs,
            rules=(*needs.rules, bytes(manifest)),
            shapes=(*needs.shapes, spec.shape),
            has_claims=needs.has_claims or spec.volumes is not None or bool(spec.entries),
        )
        return True

    def _set_spec(self, kind: str, key: str, manifest: msgspec.Raw) -> bool:
        spec = msgspec.json.decode(manifest).get("spec")
        if spec == self._specs.get((kind, key)):
            return False
        self._specs[kind, key] = spec
        self._needs = replace(self._needs, rules=(*self._needs.rules, bytes(manifest)))
        return True


def reasons_of(rejection: LoggedRejection) -> Hashable:
    """Return a key that is equal for rejections which differ only in figures and names."""
    attempt = rejection.attempt
    words = general_words(rejection.message) if attempt is None else attempt_likeness(attempt)
    return rejection.reasons, words
