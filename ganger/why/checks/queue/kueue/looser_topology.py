"""Remedies that loosen the topology which a job requires from Kueue: a wider level, or a preferred one."""

from collections.abc import Callable, Iterator, Sequence

from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.state.stored_manifests import PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY
from ganger.interpreting.findings.edits import Edit, Manifest
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.quota.objects import KueuePodSet
from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
from ganger.why.case.kueue.queued_workload import QueuedWorkload
lazy from ganger.why.case.job_edits import template_edits


def wider_topology_remedies(
    queued: QueuedWorkload, pods: KueuePodSet, flavor: str, *, is_too_large: bool = False
) -> Iterator[Remedy]:
    """Yield a remedy with the narrowest level of the flavor's Topology at which the job is admitted now.

    If the pod set `is_too_large` for its level, a narrower level at which it only waits comes first. All pod
    sets with that level change, as those of a group must agree.
    """
    levels = kueue_reading(queued.case.state).levels.get(queued.objects.flavors[flavor].topology or "", ())
    old, every = pods.required_topology, queued.workload.pod_sets
    if old is None or old not in levels or not queued.should_search_remedies:
        return
    changed = [each for each in every if each.required_topology == old]

    def is_admitted_at(level: str) -> bool:
        sets = (replace(each, required_topology=level) if each in changed else each for each in every)
        return queued.would_get_quota(pod_sets=tuple(sets))

    def fits_if_empty_at(level: str) -> bool:
        room = queued.topology_room.room_by_domain_if_empty(replace(pods, required_topology=level), flavor)
        return max(room.values(), default=0) >= (pods.min_count or pods.count)

    wider = levels[: levels.index(old)][::-1]
    tests = (fits_if_empty_at, is_admitted_at) if is_too_large else (is_admitted_at,)
    narrowest = (next(filter(is_enough, wider), None) for is_enough in tests)
    for level in dict.fromkeys(filter(None, narrowest)):
        yield _require_level_remedy(queued, changed, level)


def _require_level_remedy(queued: QueuedWorkload, sets: Sequence[KueuePodSet], level: str) -> Remedy:
    def require_level(template: Manifest) -> None:
        template["metadata"]["annotations"][REQUIRED_TOPOLOGY] = level

    job, old = _job_to_submit(queued), sets[0].required_topology
    return Remedy(
        kind=Fix.WIDEN_TOPOLOGY,
        phrase=("submit ", job, f" with {REQUIRED_TOPOLOGY}: {level} instead of {old}"),
        edits=_edits_of_templates(queued, sets, require_level),
        subjects=(job.subject,),
        before=old,
        after=level,
    )


def prefer_topology_remedy(queued: QueuedWorkload, sets: Sequence[KueuePodSet]) -> Remedy:
    """Return a remedy that turns the pod sets' required topology into a preferred one."""

    def make_topology_preferred(template: Manifest) -> None:
        annotations = template["metadata"]["annotations"]
        annotations[PREFERRED_TOPOLOGY] = annotations.pop(REQUIRED_TOPOLOGY)

    job = _job_to_submit(queued)
    return Remedy(
        kind=Fix.USE_OTHER_NODES,
        phrase=("submit ", job, f" with {PREFERRED_TOPOLOGY} instead of the required topology"),
        edits=_edits_of_templates(queued, sets, make_topology_preferred),
        subjects=(job.subject,),
        before=REQUIRED_TOPOLOGY,
        after=PREFERRED_TOPOLOGY,
        drops_topology=True,
    )


def _job_to_submit(queued: QueuedWorkload) -> Ref:
    top = queued.top_level_part
    return top.ref if top else queued.case.ref


def _edits_of_templates(
    queued: QueuedWorkload, sets: Sequence[KueuePodSet], change: Callable[[Manifest], None]
) -> tuple[Edit, ...]:
    """Return the edit of the Pod templates of `sets`; empty if the annotation is found in none."""
    top, names = queued.top_level_part, {each.name for each in sets}
    if top is None or top.facts is None or queued.case.job.pods:
        return ()
    paths = [
        role.path
        for role in top.facts.roles
        if role.name.lower() in names
        if REQUIRED_TOPOLOGY in (((role.template or {}).get("metadata") or {}).get("annotations") or ())
    ]
    return template_edits(top, paths, change)
