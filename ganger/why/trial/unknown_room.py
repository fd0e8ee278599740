"""The limits of what ganger knows about the capacity for a gang that another system gates."""

from typing import Final

from msgspec.structs import replace

from ganger.advising.unread_kinds import describe_unread_kinds, unread_kinds_needed_by
from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.kube.readable_amounts import format_amount_pair, gpus_first_key
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.kube.taints import is_safe_to_tolerate
from ganger.domain.scheduling.cycle import decide_for
from ganger.domain.state.objects import Group
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.why.trial.dry_run_scheduler import DryRunDecision
from ganger.worker.cluster import Cluster

_ROLE_TAINT_PREFIX: Final = "node-role.kubernetes.io/"


def unknown_room_reason(cluster: Cluster, state: State, group: Group, opinion: DryRunDecision | None) -> str:
    """Return why ganger cannot tell whether there is room for `group`; empty if it can.

    `opinion` is the result of a dry run that assumes that the group is admitted.
    """
    if opinion is not None and not opinion.refuses:
        return _unjudged_claims_reason(cluster, state, group, opinion)
    if (unread := find_unread_nodes(cluster, state)) is not None:
        return unread.text
    if opinion is None:
        from ganger.why.trial.admitted_gangs import unplannable_group_reason

        return (
            ""
            if describe_total_shortage(cluster, state, group)
            else unplannable_group_reason(cluster, state, group)
        )
    if _fits_without_taints(opinion):
        return "it fits only with tainted nodes, and it is not known which tolerations its Pods get"
    return ""


def describe_total_shortage(cluster: Cluster, state: State, group: Group) -> str:
    """Describe a resource of which a gang requests more in total than all nodes have free, or return "".

    Skips gangs with bound Pods, which the total includes, and resources served by a DeviceClass.
    """
    if state.members_of(group.key).bound:
        return ""
    requests = parse_amounts(cluster.manifest_at(group.manifest)["spec"].get("requests") or {})
    nodes = state.nodes
    for resource in sorted(requests, key=gpus_first_key):
        free = sum(
            max(int(nodes.facts(name).allocatable.get(resource, 0)) - nodes.used(name).get(resource, 0), 0)
            for name in nodes.names()
        )
        if requests[resource] > free and state.devices.class_for_extended_resource(resource) is None:
            needs, have = format_amount_pair(resource, requests[resource], free)
            return f"it needs {needs} {resource} in all, the nodes have {have} free"
    return ""


def _unjudged_claims_reason(cluster: Cluster, state: State, group: Group, opinion: DryRunDecision) -> str:
    """Return why a dry run that fits is inconclusive; empty if all volumes and devices were checked."""
    from ganger.why.trial.admitted_gangs import unjudged_volume_clauses

    fits = f"{opinion.fitting_pods_text} by the rules that ganger models"
    if volume := next(unjudged_volume_clauses(cluster, state, group), None):
        return f"{fits}, but {volume}"
    pods = [opinion.before.pods[place.pod] for place in opinion.decision.bindings]
    unread = unread_kinds_needed_by(opinion.before, pods)
    return f"{fits}, but its claims may decide. {describe_unread_kinds(state, unread)}" if unread else ""


def _fits_without_taints(opinion: DryRunDecision) -> bool:
    """Return True if the gang would fit if its Pods tolerated all taints that are safe to tolerate.

    A PodGroup of Volcano has no tolerations. Kueue adds those of a ResourceFlavor when it admits.
    """
    nodes = opinion.before.nodes
    tainted = [facts for facts in map(nodes.facts, nodes.names()) if facts.taints]
    if not tainted:
        return False
    state = copy_state(opinion.before)
    for facts in tainted:
        stay = (
            each
            for each in facts.taints
            if each.key.startswith(_ROLE_TAINT_PREFIX) or not is_safe_to_tolerate(each)
        )
        state.nodes.put(replace(facts, taints=tuple(stay)))
    attempt = opinion.decision.attempt
    return decide_for(state, state.queue.entities[attempt.entity], attempt.at).attempt.outcome == "scheduled"
