"""A job as the scheduler gets it once Kueue admits it: on the nodes of its flavors, without its victims."""

from collections.abc import Sequence

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS, to_int64_or_text
from ganger.domain.objects import Pod
from ganger.interpreting.quota.answers import FitGrade, FlavorGrade
from ganger.interpreting.quota.objects import KueuePodSet, ResourceFlavor, ResourceGroup
from ganger.interpreting.workloads.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.trial.admitted_gangs import ALL_ROLES, QueueAdditions
from ganger.why.case.case import Case
from ganger.why.case.job_edits import fewer_pods_remedy
from ganger.why.case.kueue.queued_workload import QueuedWorkload


def flavors_by_pod_set(queued: QueuedWorkload) -> dict[str, list[str]]:
    """Return each pod set's assigned ResourceFlavors, or its likeliest ones if the job still waits."""
    admission, groups = queued.admission, queued.queue.groups if queued.queue else ()
    if admission.flavors:
        return {name: sorted(set(each.values())) for name, each in admission.flavors.items()}
    return {
        pods.name: [
            flavor
            for group in groups
            if group.flavors and not pods.requests.keys().isdisjoint(group.resources)
            if (flavor := _best_candidate_flavor(queued, pods, group))
        ]
        for pods in queued.workload.pod_sets
    }


def node_restricting_flavors(queued: QueuedWorkload) -> list[str]:
    """Return the Workload's flavors whose node labels exclude some nodes."""
    every = len(list(queued.case.state.nodes.names()))
    names = sorted({name for each in flavors_by_pod_set(queued).values() for name in each})
    return [name for name in names if len(queued.queues.nodes_of_flavor(name)) < every]


def _best_candidate_flavor(queued: QueuedWorkload, pods: KueuePodSet, group: ResourceGroup) -> str:
    """Return the flavor that the pod set is likeliest to get; empty if its selector contradicts all."""
    labels = {name: each.node_labels for name in group.flavors if (each := queued.objects.flavors.get(name))}
    suited = [
        name
        for name in group.flavors
        if all(labels.get(name, {}).get(key, value) == value for key, value in pods.node_selector.items())
    ]
    tried = (each for each in queued.admission.grades if each.pod_set == pods.name and each.flavor in suited)

    def flavor_sort_key(each: FlavorGrade) -> tuple[bool, ...]:
        """Sort first the flavors that fit if their quota is unused, then the one that Kueue chose."""
        is_given = each.chosen and (each.grade >= FitGrade.PREEMPTS or not each.fits_if_quota_is_unused)
        return not each.fits_if_quota_is_unused, not is_given, each.out is not None

    best = min(tried, key=flavor_sort_key, default=None)
    return next(iter(suited), "") if best is None else best.flavor


def flavor_additions_by_pod_set(queued: QueuedWorkload) -> dict[str, QueueAdditions]:
    """Return the selectors and tolerations that flavors add, by pod set; under ALL_ROLES if all equal."""
    flavors = flavors_by_pod_set(queued)
    placings = {}
    for index, pods in enumerate(queued.workload.pod_sets):
        placings[pods.name] = placings[str(index)] = _flavor_labels_and_tolerations(
            queued, flavors.get(pods.name, ())
        )
    if len({tuple(each) for each in flavors.values()}) == 1 and placings:
        return {ALL_ROLES: placings["0"]}
    return placings


def _flavor_labels_and_tolerations(queued: QueuedWorkload, flavors: Sequence[str]) -> QueueAdditions:
    specs = [
        (find_manifest(queued.case.state, RESOURCE_FLAVOR, name) or {}).get("spec") or {} for name in flavors
    ]
    return QueueAdditions(
        {key: value for spec in specs for key, value in (spec.get("nodeLabels") or {}).items()},
        [each for spec in specs for each in spec.get("tolerations") or ()],
    )


def pod_shape_with_flavors(pods: KueuePodSet, flavors: Sequence[ResourceFlavor]) -> PodShape:
    """Return the requests, tolerations and selectors of a Pod of `pods` after Kueue assigns `flavors`."""
    labels = {label: value for each in flavors for label, value in each.node_labels.items()}
    requests = (
        (name, to_int64_or_text(each))
        for name, each in sorted(pods.requests.items())
        if each and name != PODS
    )
    return PodShape(
        requests=tuple(requests),
        tolerations=(*pods.tolerations, *(one for each in flavors for one in each.tolerations)),
        node_selector=tuple(sorted({**pods.node_selector, **labels}.items())),
        required=pods.affinity or None,
    )


def case_after_admission(queued: QueuedWorkload) -> Case:
    """Return the job's Case as after Kueue admits it: victims deleted, and shrunk if admitted in part."""
    case, admission = queued.case, queued.admission
    if queued.has_reservation or not admission.counts:
        return case
    spared = sum(each.count for each in queued.workload.pod_sets) - sum(admission.counts.values())
    smaller = fewer_pods_remedy(case, by=spared) if spared else None
    if smaller is None and not admission.victims:
        return case
    trial = case.trial().remove_pods(_pods_of_victims(queued))
    trial.edit(smaller.edits if smaller else ())
    return case.in_trial_state(trial)


def _pods_of_victims(queued: QueuedWorkload) -> list[Pod]:
    pods = {pod.key: pod for each in queued.admission.victims for pod in queued.queues.pods_of(each.workload)}
    return list(pods.values())
