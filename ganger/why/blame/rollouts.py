"""Finds the rollouts of a service: the times at which it began to replace its Pods by another revision.

The Pods decide, since the log has no DaemonSets. If an edit of a template explains a rollout, that edit gives
it its time and its writer. Larger requests are changes of their own (`larger_pods.py`).
"""

from collections import Counter
from collections.abc import Container, Hashable, Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.history.recent_versions import Version
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import Action, Change, FieldChange
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.lasting_kinds import DAEMON_SET
from ganger.interpreting.workloads.jobs.owners import REVISION_HASH, TEMPLATE_HASH
from ganger.why.blame.service_pods import KINDS_WITH_ONE_ROLE, OLD, WATCH_LAG_US, DatedPod, Moment
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.worker.object_views import manifest_in

_GROUP_REVISION: Final = "leaderworkerset.sigs.k8s.io/template-revision-hash"
_REVISION_LABELS: Final = (_GROUP_REVISION, TEMPLATE_HASH, REVISION_HASH)
_SET_FOR_EACH_POD: Final = frozenset({"nodeName", "hostname", "volumes", "volumeMounts", "schedulingGates"})
_UNCOMPARED: Final = frozenset(
    {*_REVISION_LABELS, *_SET_FOR_EACH_POD, "pod-template-generation", "resources"}
)
_PLACEMENT: Final = ("nodeSelector", "affinity", "tolerations", "topologySpreadConstraints")
_LONGEST_PAUSE_US: Final = 120 * SECOND
"""The strategy Recreate waits for the slowest old Pod before it creates the first new Pod."""


class _Revision(NamedTuple):
    """Pods of one template, the oldest first. A rollback begins a new revision with an earlier `key`."""

    key: Hashable
    pods: list[DatedPod]

    @property
    def began(self) -> Moment:
        return self.pods[0].origin

    @property
    def stays(self) -> bool:
        return any(each.pod for each in self.pods)


def template_edits(versions: Iterable[Version]) -> Iterator[Moment]:
    """Yield each edit of a service's templates, the oldest first.

    A new generation alone counts too, since the log can lack the changed field, such as a container's `env`.
    """
    manifests = ((each.kind, each.event, each.manifest) for each in versions if each.manifest is not None)
    for (_, _, old), (kind, event, new) in pairwise(manifests):
        if old.get("spec") != new.get("spec"):
            fields = filter(_is_of_template, changed_fields(kind, old, new))
            if writers := {writer_of(event, field) for field in fields}:
                yield Moment(event.position, event.at, writers.pop() if len(writers) == 1 else None)
        elif old["metadata"].get("generation") != new["metadata"].get("generation"):
            yield Moment(event.position, event.at)


def _is_of_template(field: FieldChange) -> bool:
    return field.path[0] == "spec" and str(field.path[:2][-1]).lower().endswith("template")


def rollouts_of(
    kind: str,
    service: Ref,
    pods: Iterable[DatedPod],
    edits: Sequence[Moment],
    enlargements: Sequence[Change],
    wanted: int | None,
) -> Iterator[Change]:
    """Yield a change for each rollout, unless one of `enlargements` says all that matters of it.

    `wanted` is the number of Pods that the service wants now, if the log has it.
    """
    if service.kind in SCHEDULED_KINDS:
        return
    revisions = _revisions_of(service, pods)
    for index, (old, new) in enumerate(pairwise(revisions), start=1):
        if new.began is OLD:
            continue
        moment = _moment_of(old, new, edits)
        fields = _changed_fields(service, old, new)
        restores_fields = any(field.path[-1] != "image" for field in fields)
        is_larger = any(each.position in (moment.position, new.began.position) for each in enlargements)
        replaced = _replaced_pods(old, new)
        made = _made_pods(service, new, len(replaced))
        taken_back = _time_of_rollback(old, revisions[index:])
        present = [] if taken_back else [pod for each in revisions[index:] for pod in each.pods if pod.pod]
        selects_other_nodes = any(field.path[1] in _PLACEMENT for field in fields)
        moves = dict(_moves(service, replaced, present if selects_other_nodes else made, present))
        surplus: tuple[str, ...] = ()
        if old.stays:
            kept = [pod for each in revisions[:index] for pod in each.pods if pod.pod]
            surplus = _surplus(service, kept, _successors_first(present, replaced, moves), wanted)
        if is_larger and not (restores_fields or surplus):
            continue
        bound = (each.pod.key for each in present if each.pod and each.node)
        yield Change(
            action=Action.ROLLED_OUT,
            kind=kind,
            ref=service,
            position=moment.position,
            at=moment.at,
            writer=moment.writer,
            fields=fields,
            pods=tuple(bound if restores_fields else dict.fromkeys([*moves, *surplus])),
            surplus=surplus,
            old_nodes=tuple(moves.items()),
            rollout=tuple((each.node or "", each.origin.at) for each in made),
            taken_back=taken_back,
        )


def _revisions_of(service: Ref, pods: Iterable[DatedPod]) -> list[_Revision]:
    """Sort Pods into revisions. During a rollout, the old revision can still replace its own lost Pods."""
    revisions: list[_Revision] = []
    by_key: dict[Hashable, _Revision] = {}
    for pod in sorted((each for each in pods if each.versions), key=lambda each: each.origin.position):
        key = _revision_key(service, _first_manifest(pod))
        known = by_key.get(key)
        if known is None or (known is not revisions[-1] and not _pods_at(known, pod.origin)):
            by_key[key] = _Revision(key, [])
            revisions.append(by_key[key])
        by_key[key].pods.append(pod)
    return revisions


def _revision_key(service: Ref, pod: Manifest) -> Hashable:
    """Return the revision of the whole service. With several roles, each role has its own hash and images."""
    labels = pod["metadata"].get("labels") or {}
    if service.kind not in KINDS_WITH_ONE_ROLE:
        return str(labels.get(_GROUP_REVISION))
    hashes = tuple(labels[name] for name in _REVISION_LABELS if name in labels)
    return hashes or tuple(each.get("image") for each in pod["spec"].get("containers", ()))


def _first_manifest(pod: DatedPod) -> Manifest:
    return dict(manifest_in(pod.versions[0][1]))


def _pods_at(revision: _Revision, moment: Moment) -> list[DatedPod]:
    created = (each for each in revision.pods if each.origin.position < moment.position)
    return [each for each in created if each.end is None or each.end.position > moment.position]


def _replaced_pods(old: _Revision, new: _Revision) -> list[DatedPod]:
    """Return the old Pods at the rollout's beginning. The first can be gone before a new Pod is created."""
    since = new.began.at - _LONGEST_PAUSE_US
    created = (each for each in old.pods if each.origin.position < new.began.position)
    return [each for each in created if each.end is None or each.end.at >= since] or old.pods[-1:]


def _made_pods(service: Ref, new: _Revision, count: int) -> list[DatedPod]:
    """Return the Pods that the rollout itself has created. Later Pods come from drains or from scaling."""
    if service.kind == DAEMON_SET:
        return list({each.node: each for each in reversed(new.pods)}.values())
    return new.pods[:count]


def _moment_of(old: _Revision, new: _Revision, edits: Sequence[Moment]) -> Moment:
    """Return the edit that is nearest to the first new Pod; without an edit, that Pod's creation."""
    first = new.began
    earlier = [each for each in edits if old.began.position < each.position < first.position]
    late = [each for each in edits if each.position > first.position and each.at <= first.at + WATCH_LAG_US]
    nearest = min([*earlier[-1:], *late[:1]], key=lambda each: abs(each.at - first.at), default=None)
    return nearest or first._replace(writer=None)


def _changed_fields(service: Ref, old: _Revision, new: _Revision) -> tuple[FieldChange, ...]:
    """Compare a new Pod with the old Pod of its name, or else with the last. Images come last."""
    old_by_name = {each.name: each for each in old.pods}
    first = next((each for each in new.pods if each.name in old_by_name), new.pods[0])
    namesake = old_by_name.get(first.name, old.pods[-1])
    fields = changed_fields(POD.name, _first_manifest(namesake), _first_manifest(first))
    of_template = (field for field in fields if _comes_from_template(service, field))
    return tuple(sorted(of_template, key=lambda field: field.path[-1] == "image"))


def _comes_from_template(service: Ref, field: FieldChange) -> bool:
    if service.kind == DAEMON_SET and "nodeAffinity" in field.path:
        return False  # it names the Pod's node
    is_compared = field.path[0] == "spec" or field.path[:2] == ("metadata", "labels")
    return is_compared and _UNCOMPARED.isdisjoint(field.path)


def _time_of_rollback(old: _Revision, later: Sequence[_Revision]) -> int | None:
    """Return when the service went back to `old`, after the rollout of the first of `later` or during it."""
    if later[0].stays:
        return None
    if old.stays and not any(each.stays for each in later):
        return max(each.end.at for each in later[0].pods if each.end)
    return next((each.began.at for each in later if each.key == old.key), None)


def _successors_first(
    present: Iterable[DatedPod], replaced: Iterable[DatedPod], moved: Container[str]
) -> list[Pod]:
    """Return the bound new Pods; first those that stand for an old Pod which is gone."""
    left = {each.node for each in replaced if not each.pod}
    bound = (each.pod for each in present if each.pod and each.node)
    return sorted(bound, key=lambda pod: (pod.key not in moved, pod.node not in left))


def _surplus(
    service: Ref, old: Sequence[DatedPod], new: Sequence[Pod], wanted: int | None
) -> tuple[str, ...]:
    """Return the keys of the `new` Pods that the service does not need beside the `old` Pods that stay."""
    if service.kind == DAEMON_SET:
        served = {each.node for each in old}
        return tuple(pod.key for pod in new if pod.node in served)
    if wanted is None:
        return ()  # such Pods count as a growth
    return tuple(pod.key for pod in new[max(wanted - len(old), 0) :])


def _moves(
    service: Ref, replaced: Iterable[DatedPod], made: Iterable[DatedPod], present: Iterable[DatedPod]
) -> Iterator[tuple[str, str]]:
    """Pair the key of each Pod on a node that the rollout has taken with a node that it has left."""
    if service.kind == DAEMON_SET:
        return
    before = Counter(each.node for each in replaced if each.node and not each.pod)
    after = Counter(each.node for each in made if each.node)
    left = sorted((before - after).elements())
    taken = after - before
    for each in present:
        if left and each.pod and each.node and taken[each.node] > 0:
            taken[each.node] -= 1
            yield each.pod.key, left.pop()
