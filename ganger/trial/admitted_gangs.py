"""The Pods that a gang will have once another system admits it, and whether they can be planned.

Some systems create the Pods of a gang only then, others give them a scheduling gate. Whether
there is room for the gang can be asked all the same.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.events import PodGroupUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.state.state import State
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.core import Pod
from ganger.interpreting.admission.api_types.structs import decode
from ganger.interpreting.admission.pods import pod_faults, set_defaults
from ganger.interpreting.admission.priority import SYSTEM_CLASSES, default_priority_class_name
from ganger.trial.planned_claims import count_claims_per_pod
from ganger.trial.trial import Trial
from ganger.worker.cluster_view import ClusterView

MAX_PLANNED_PODS: Final = 20_000
"""A larger gang without Pods is not judged. Each Pod is made in memory, and any user can ask for billions."""

MAX_PLANNED_CLAIMS: Final = 2_000
"""The same for the claims of these Pods, which take longer to judge."""

_IRRELEVANT_FIELDS: Final = re.compile(
    r".*[cC]ontainers\[\d+\]\.(image|name|resources\.limits)|.*\.csi\.driver"
)
"""Fields which a Pod must have, but which do not decide whether it fits. Older logs lack the CSI driver."""
ALL_ROLES: Final = ""


def assume_basic_policy(trial: Trial, group: Group) -> Trial:
    """Change `trial` so that the Pods of `group` need not wait for each other. Returns `trial`."""
    return trial.apply_events([policy_update_event(group, trial.manifest_at(group.manifest), {"basic": {}})])


def policy_update_event(
    group: Group, manifest: Mapping[str, Any], policy: Mapping[str, Any]
) -> PodGroupUpdated:
    spec = {**manifest["spec"], "schedulingPolicy": policy}
    return PodGroupUpdated(key=group.key, object=_encode_manifest({**manifest, "spec": spec}))


def planned_size_and_priority(cluster: ClusterView, state: State, group: Group) -> tuple[int, int]:
    """Return the Pod count and priority that a group will have once its Pods are created."""
    spec = cluster.manifest_at(group.manifest)["spec"]
    sets = spec.get("podSets") or ()
    if not sets:
        return group.min_count, group.priority
    return sum(pods["number"] for pods in sets), resolve_pod_priority(state, sets[0]["spec"], spec)


def unplannable_group_reason(cluster: ClusterView, state: State, group: Group) -> str:
    """Return why the Pods of an empty PodGroup cannot be made in memory; empty if nothing prevents it."""
    if not _is_without_pods(state, group):
        return ""
    sets = cluster.manifest_at(group.manifest)["spec"].get("podSets")
    if not sets:
        return "it does not say what each of its Pods requests"
    return unplannable_sets_reason([(f"spec.podSets[{index}]", pods) for index, pods in enumerate(sets)])


def unplannable_sets_reason(sets: Sequence[tuple[str, Mapping[str, Any]]]) -> str:
    """Return why sets of Pods cannot be made in memory; empty if they can.

    Each item is a pair: a field path, and a Pod set with the keys `number`, `labels` and `spec`.
    """
    for field, pods in sets:
        if fault := next(_pod_set_errors(pods), None):
            return f"it is invalid: {field}{'.' if field else ''}{fault}"
        if pods["spec"].get("nodeName"):
            return "its Pods have a nodeName, so no scheduler places them"
    number = sum(pods["number"] for _, pods in sets)
    if number > MAX_PLANNED_PODS:
        return f"a gang of more than {MAX_PLANNED_PODS:,} Pods is not evaluated before its Pods exist"
    if sum(pods["number"] * count_claims_per_pod(pods["spec"]) for _, pods in sets) > MAX_PLANNED_CLAIMS:
        return f"a gang with more than {MAX_PLANNED_CLAIMS:,} claims is not evaluated before its Pods exist"
    return "" if number else "it requests no Pods"


def _is_without_pods(state: State, group: Group) -> bool:
    return group.kind == POD_GROUP and not state.members_of(group.key).created_count


def _pod_set_errors(pods: Mapping[str, Any]) -> Iterator[str]:
    """Yield a Pod set's validation errors. The API server does not check templates in custom resources."""
    if pods["number"] < 0:
        yield str(faults.below_minimum("count", pods["number"], 0))
    try:
        pod = pod_with_defaults(pods)
    except BadRequest as error:
        yield f"template: {error}"
        return
    for fault in pod_faults(pod):
        if not _IRRELEVANT_FIELDS.fullmatch(fault.field):
            yield f"template.{fault}"


def pod_with_defaults(pods: Mapping[str, Any]) -> Pod:
    """Return one Pod of a pod set with the API server's defaults. Raises BadRequest for a wrong type."""
    metadata = {"labels": pods["labels"], "name": "a", "namespace": "a"}
    pod = decode(Pod, POD, POD.version, {"metadata": metadata, "spec": pods["spec"]})
    for container in pod.ensured_spec.containers or ():
        container.name = container.name or "main"  # a PodGroup of Volcano gives only the requests of its Pods
    set_defaults(pod)
    return pod


def resolve_pod_priority(state: State, pod: Mapping[str, Any], group: Mapping[str, Any]) -> int:
    if "priority" in pod:
        return int(pod["priority"])
    name = pod.get("priorityClassName") or group.get("priorityClassName")
    name = name or default_priority_class_name(state.priority_classes) or ""
    found = state.priority_classes.get(name) or SYSTEM_CLASSES.get(name)
    return 0 if found is None else found.value


def _encode_manifest(manifest: dict[str, Any]) -> msgspec.Raw:
    return msgspec.Raw(canonical_json(manifest))


class QueueAdditions(NamedTuple):
    """The selector and tolerations that a queue adds to Pods on admission, as for a ResourceFlavor."""

    node_selector: Mapping[str, str]
    tolerations: Sequence[Mapping[str, Any]] = ()
