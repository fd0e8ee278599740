"""The desired status of a pending Pod, and of a built-in PodGroup or CompositePodGroup."""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.kube.phrase import Audience, phrase
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import (
    DISRUPTION_TARGET,
    POD_GROUP,
    POD_SCHEDULED,
    Group,
    Pod,
    StatusCondition,
)
from ganger.domain.queue.queue import Entity, Lane
from ganger.domain.scheduling.gpu.rack import topology_labels_down_to
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.conditions import SCHEDULED, UNSCHEDULABLE
from ganger.domain.state.state import State
from ganger.interpreting.workloads.controllers.disk_affinity import shape_with_disks
from ganger.interpreting.workloads.controllers.node_pools import read_node_pools
from ganger.interpreting.workloads.controllers.scale_up import (
    SCALE_UP_TIMEOUT_US,
    lasting_limit,
    need_hidden_from_autoscaler,
    scale_up_answers,
)
from ganger.interpreting.workloads.read_kinds.autoscaler_status import autoscaler_status
from ganger.interpreting.workloads.read_kinds.events import events_about
from ganger.interpreting.workloads.reporters import karpenter
from ganger.interpreting.workloads.trimming.verdicts import GATED
from ganger.schedule.api_requests import pod_api_path
from ganger.schedule.disruptions import has_disruption_target, is_own_preemption
from ganger.schedule.status_patches import changed_conditions, find_condition

WAITING_FOR_GANG: Final = "WaitingForGang"
NO_SCALE_UP: Final = "UnschedulableWithoutScaleUp"
"""The reasons of Pods for which no node must be bought. Autoscalers react only to `Unschedulable`."""
_STATUS_LAG_US: Final = 60 * SECOND
"""Cluster Autoscaler's status shows a scale-up one loop after its Event. A loop can be slow."""


class DesiredPodStatus(NamedTuple):
    """The status to write to a pending Pod. A `condition` of None leaves its PodScheduled condition as is.

    With `keeps_request`, a Pod that asks for nodes goes on asking. Only the API server knows whether it does.
    """

    key: str
    uid: str
    condition: StatusCondition | None
    nominated: str | None
    keeps_request: bool = False

    @property
    def api_paths(self) -> tuple[str]:
        return (pod_api_path(self.key),)

    def status_patch(self, found: Mapping[str, Any]) -> dict[str, Any]:
        if found["spec"].get("nodeName"):  # it is bound, but the watch has not shown that yet
            return {}
        status: dict[str, Any] = {}
        wanted = {} if self.condition is None else {POD_SCHEDULED: self.condition}
        if self.keeps_request and find_condition(found, POD_SCHEDULED).get("reason") == UNSCHEDULABLE:
            wanted = {}
        if conditions := changed_conditions(found, wanted):
            status["conditions"] = conditions
        if ((found.get("status") or {}).get("nominatedNodeName") or None) != self.nominated:
            status["nominatedNodeName"] = self.nominated
        return status


def desired_pod_status(
    state: State, entity: Entity, pod: Pod, short: str = "", reserved: str = "", futile: str = ""
) -> DesiredPodStatus | None:
    """Return the status that a pending Pod should have; None if there is nothing to write.

    `short` and `reserved` extend its message: on a partly bound gang, and on nodes reserved for another job.
    `futile` says why new nodes would not start its gang.
    A Pod with scheduling gates is skipped, since the API server writes its condition.
    """
    if pod.spec.gates or pod.deletion is not None:
        return None
    condition = pod.condition
    if entity.gate is not None:
        reason = NO_SCALE_UP if pod.group is None else WAITING_FOR_GANG
        condition = StatusCondition("False", reason, _gated_message(state, entity), entity.timestamp)
    elif condition is None or condition.reason == GATED:
        return None if pod.nominated is None else DesiredPodStatus(pod.key, pod.uid, None, pod.nominated)
    elif condition.reason == UNSCHEDULABLE and (
        more := f"{_describe_gang_topology_labels(state, pod)} {reserved}".strip()
    ):
        condition = replace(condition, message=f"{condition.message.removesuffix('.')}. {more}")
    if futile and condition.reason == UNSCHEDULABLE:
        message = f"{condition.message.removesuffix('.')}. {futile}"
        condition = replace(condition, reason=NO_SCALE_UP, message=message)
    if short:
        condition = StatusCondition(
            "False", condition.reason, f"{short}; {condition.message}", condition.since
        )
    return DesiredPodStatus(pod.key, pod.uid, condition, pod.nominated)


def futile_scale_up_message(state: State, entity: Entity, now: int) -> str:
    """Say why an autoscaler's nodes would not start a refused gang; empty if they may.

    Signs of an autoscaler do not count: they come and go with its Events, so equal gangs would differ.
    A gang with reserved nodes asks even at a limit, since Karpenter would else remove these empty nodes.
    """
    if entity.is_pod or entity.gate is not None or (group := state.group_of(entity.name)) is None:
        return ""
    pods = list(state.pending_pods_of(entity))
    obstacle = need_hidden_from_autoscaler(state, pods)
    has_limits = obstacle is None and any(each.limits for each in read_node_pools(state) or ())
    if has_limits and not any(entity.name in each.entities for each in active_reservations(state, now)):
        spare = len(pods) - max(state.count_missing_pods(group), 1)
        obstacle = lasting_limit(state, (shape_with_disks(state, pod) for pod in pods), spare)
    if obstacle is None:
        return ""
    who = karpenter.KARPENTER if read_node_pools(state) else "A node autoscaler, if there is one,"
    return Audience().render(phrase(f"{who} is not asked for nodes: ", obstacle.why, "."))


def is_node_arriving(state: State, pod: Pod, now: int) -> bool:
    """Return whether an autoscaler's last answer to `pod` is a node that is still on its way.

    Cluster Autoscaler's status overrules the timeout: a node is on its way while one of its groups grows,
    and no longer once all of them are in backoff.
    """
    answer = next(scale_up_answers(events_about(state, pod.namespace, pod.uid)), None)
    if answer is None or not answer.coming:
        return False
    status = autoscaler_status(state)
    groups = [each for each in status.groups if each.name in answer.groups] if status else []
    if any(each.is_scaling_up for each in groups):
        return True
    if groups and all(each.is_in_backoff for each in groups):
        return now - answer.said.last <= _STATUS_LAG_US
    is_registered = answer.node in state.node_records
    if is_registered and not karpenter.is_node_initializing(state.nodes.facts(answer.node).labels):
        return False
    # Karpenter repeats its Event for one NodeClaim. Cluster Autoscaler repeats it for another scale-up.
    began_us = answer.said.since if answer.claim else answer.said.last
    return now - began_us <= SCALE_UP_TIMEOUT_US


def _describe_gang_topology_labels(state: State, pod: Pod) -> str:
    """Describe the node labels that the gang's topology constraints use, which Kubernetes' messages omit."""
    groups = () if pod.group is None else state.chain_to_root(pod.group).groups
    keys = list(dict.fromkeys(each.topology_key for each in groups if each.topology_key))
    sentences = [f"The gang requires nodes with one value of the label {' and '.join(keys)}."] if keys else []
    sentences += [f"No node has the label {key}." for key in keys if _no_node_has_label(state, key)]
    return " ".join(filter(None, (*sentences, ignored_topology_message(state, pod))))


def ignored_topology_message(state: State, pod: Pod) -> str:
    """Return a warning if no node has the label of the Pod's preferred topology; else an empty string."""
    groups = () if pod.group is None else state.chain_to_root(pod.group).groups
    racks = (*(each.preference for each in groups), pod.rack and pod.rack.preference)
    rack = next(filter(None, racks), None)
    if (
        state.policy is None
        or rack is None
        or not _no_node_has_label(state, key := topology_labels_down_to(state, rack)[-1])
    ):
        return ""
    return f"No node has the label {key}, so the preferred topology has no effect."


def _no_node_has_label(state: State, label: str) -> bool:
    return not state.nodes.usage_for_cycle().columns.domains(label)


def _gated_message(state: State, entity: Entity) -> str:
    assert entity.gate is not None
    group = None if entity.is_pod else state.group_of(entity.name)
    if group is None or entity.gate.lane is Lane.INCOMPLETE:
        return entity.gate.text
    if state.pending_record_of(entity.name).gated:
        return f"another Pod of its gang is {entity.gate.text}"
    if group.kind == POD_GROUP and not state.forest.has_quorum(group):
        return f"{entity.gate.text}: {state.members_of(group.key).created_count} of {group.min_count} exist"
    return entity.gate.text


# The desired status of a built-in PodGroup or CompositePodGroup. Source: KEP-4671, KEP-6012.


class DesiredGroupStatus(NamedTuple):
    """The conditions to write on a group. `scheduled` is its `…InitiallyScheduled` condition."""

    kind: str
    key: str
    uid: str
    scheduled: StatusCondition | None
    disruption: StatusCondition | None

    @property
    def api_paths(self) -> list[str]:
        kind, (namespace, _, name) = kind_named(self.kind), self.key.partition("/")
        return [
            f"/apis/{kind.group}/{version}/namespaces/{namespace}/{kind.plural}/{name}"
            for version in (*kind.versions, *kind.converted)
        ]

    def status_patch(self, found: Mapping[str, Any]) -> dict[str, Any]:
        wanted, scheduled = {}, f"{self.kind}InitiallyScheduled"
        if self.scheduled is not None and find_condition(found, scheduled).get("status") != "True":
            wanted[scheduled] = self.scheduled  # once it is True, it stays so
        if self.disruption is not None and _may_replace_disruption(found, self.disruption):
            wanted[DISRUPTION_TARGET] = self.disruption
        conditions = changed_conditions(found, wanted)
        return {"conditions": conditions} if conditions else {}


def _may_replace_disruption(found: Mapping[str, Any], wanted: StatusCondition) -> bool:
    """A preemption replaces no disruption that is under way. Its end replaces only a preemption."""
    if wanted.status == "True":
        return not has_disruption_target(found)
    return find_condition(found, DISRUPTION_TARGET).get("reason") == PREEMPTED


def desired_group_status(state: State, group: Group) -> DesiredGroupStatus | None:
    """Return the conditions to write on a group; None if there are none, or it is not a native group.

    The State counts a group as scheduled from the decision on. The condition is written only once a quorum is
    bound.
    """
    if group.foreign or (group.alpha is not None and group.alpha.version == "v1alpha1"):
        return None
    scheduled = group.condition
    if scheduled is not None and scheduled.status == "True" and not _is_quorum_bound(state, group):
        scheduled = None
    disruption = group.disruption
    if disruption is not None and not _is_disruption_to_write(state, group, disruption):
        disruption = None
    if scheduled is None and disruption is None:
        return None
    return DesiredGroupStatus(group.kind, group.key, group.uid, scheduled, disruption)


def _is_disruption_to_write(state: State, group: Group, disruption: StatusCondition) -> bool:
    if group.is_disrupted:
        return is_own_preemption(disruption.reason, disruption.message, state.schedules)
    return disruption.reason == SCHEDULED


def _is_quorum_bound(state: State, group: Group) -> bool:
    return state.forest.tree(group).has_minimum(state.member_counts().bound)
