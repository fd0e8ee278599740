"""Finds out which node groups of Cluster Autoscaler matter to a Pod, and what stops them.

A refusal counts the reasons of all groups, without names. A group in backoff or at its maximum is *skipped*
before the fit is tested, so it may never suit the Pod. Any other group gives the reasons of the first filter
that fails. Existing nodes show what a group would add, and the status shows which groups are skipped.
Source: cluster-autoscaler, filterValidScaleUpNodeGroups and ReasonsMessage.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from ganger.domain.kube.label_difference import find_unmet_node_labels
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import selector_text
from ganger.domain.kube.phrase import join_phrases, phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.taints import format_taint, is_taint_tolerated
from ganger.domain.kube.wording import first_few
from ganger.domain.state.state import State
from ganger.domain.volumes.topology import ZONE
from ganger.interpreting.workloads.controllers.autoscaler_signs import autoscalers_with_signs
from ganger.interpreting.workloads.controllers.disk_affinity import shape_without_disks
from ganger.interpreting.workloads.controllers.node_pools import allows_zone
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.autoscaler_status import NodeGroup, autoscaler_status
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    AT_MAXIMUM,
    IN_BACKOFF,
    NO_GROUPS,
    SKIP_REASONS,
    UNHEALTHY,
    UNTOLERATED_TAINT,
    VOLUMES_OUT_OF_REACH,
    WRONG_LABELS,
    Distance,
    ScaleUpObstacle,
    count_refusal_reasons,
    has_reason,
    quote_first_few,
    short_group_name,
    size_obstacle,
    taint_keys_in,
    taint_obstacle,
)
from ganger.interpreting.workloads.reporters.karpenter import KARPENTER

_GROUP_LABEL: Final = re.compile(r"(?:node|agent|instance)-?(?:group|pool)(?:-name)?$")
_EKS_GROUP: Final = re.compile(r"eks-(.+)-\w{8}(?:-\w{4}){3}-\w{12}|eksctl-.+?-nodegroup-(.+)-NodeGroup-\w+")
"""The name of an Auto Scaling group on EKS. Its nodes have only the middle part, as a label."""
_PASSING_TAINT: Final = re.compile(
    r"^node\.(?:cloudprovider\.)?kubernetes\.io/|ClusterAutoscaler|-taint\.cluster-autoscaler|not-ready$"
)
"""The taints of a node that starts, fails or leaves. They say nothing about its group."""


class _Mismatch(NamedTuple):
    """What keeps a Pod from an empty node: taints, labels, resources that are too small, and its disks."""

    taints: str
    has_wrong_labels: bool
    short: tuple[tuple[str, int], ...]
    misses_disks: bool = False

    @property
    def lacks_device(self) -> bool:
        return any(not amount for _, amount in self.short)

    @property
    def failed_filters(self) -> int:
        return sum(map(bool, self))

    @property
    def reasons(self) -> frozenset[ScaleUpObstacle]:
        """The reasons that a refusal has for a group of such nodes."""
        if self.taints:
            return frozenset([UNTOLERATED_TAINT])
        if self.has_wrong_labels:
            return frozenset([WRONG_LABELS])
        if self.misses_disks and not self.short:
            return frozenset([VOLUMES_OUT_OF_REACH])
        return frozenset(size_obstacle(name) for name, _ in self.short)


_SUITS: Final = _Mismatch("", False, ())


class NodeGroups:
    """The node groups, as seen by the Pods of one shape. `all` is empty without the autoscaler's status."""

    def __init__(self, state: State, shape: PodShape) -> None:
        self._table = state.nodes
        self._group_of = group_names_by_node(state)
        self._shape = shape
        status = autoscaler_status(state)
        self.all = status.groups if status else ()
        self._has_no_groups = status is not None and status.has_no_groups
        self._has_karpenter = KARPENTER in autoscalers_with_signs(state)

    @property
    def suitable_nodes(self) -> Sequence[NodeFacts]:
        return self._nodes.get(_SUITS, ())

    @property
    def selected_nodes(self) -> Sequence[NodeFacts]:
        """The suitable nodes; or else those with the Pods' labels and devices, though tainted or small."""
        selected = (
            nodes
            for mismatch, nodes in self._nodes.items()
            if not (mismatch.has_wrong_labels or mismatch.lacks_device)
        )
        return self.suitable_nodes or [node for nodes in selected for node in nodes]

    @cached_property
    def candidates(self) -> list[NodeGroup]:
        """The groups that may suit the Pods. Without ready nodes, only a group's name can rule it out."""
        return [each for each in self.all if self._may_suit(each)]

    def is_known_to_suit(self, group: NodeGroup) -> bool:
        return _SUITS in self._mismatches_by_group.get(group.name, ())

    def obstacle_in_status(self) -> ScaleUpObstacle | None:
        """Return why no suitable group can grow, if the status shows that."""
        if self._has_no_groups:
            return NO_GROUPS
        if any(each.is_scaling_up or not skip_reason(each) for each in self.candidates):
            return None
        return self._with_fixed_pool(_join_alternatives(_group_obstacles(self.candidates)))

    def obstacle_in_refusal(self, message: str, *, has_nodes_coming: bool) -> ScaleUpObstacle | None:
        """Return the reasons of a refusal that concern the Pods, as alternatives if there are several."""
        if self._has_no_groups or not has_reason(message):
            return self.obstacle_in_status()
        return self._with_fixed_pool(self._obstacle_in_reasons(message, has_nodes_coming=has_nodes_coming))

    def _with_fixed_pool(self, of_groups: ScaleUpObstacle | None) -> ScaleUpObstacle | None:
        """Note in the groups' obstacle that the suitable nodes may be in no group."""
        is_managed = self._has_karpenter or any(map(self.is_known_to_suit, self.all))
        if of_groups is None or is_managed or not self.suitable_nodes:
            return of_groups
        are_groups_matched = bool(self.all) and all(
            each.name in self._mismatches_by_group for each in self.all if each.registered
        )
        if not are_groups_matched and of_groups.distance <= Distance.NOT_READY:
            return of_groups  # the skipped group may be that of the suitable nodes
        return of_groups._replace(allows_manual_nodes=True)

    def _obstacle_in_reasons(self, message: str, *, has_nodes_coming: bool) -> ScaleUpObstacle | None:
        reasons = count_refusal_reasons(message)
        # 1. Each kind of unsuitable node explains the reasons of one group, unless its group was skipped.
        explained = Counter[ScaleUpObstacle]()
        has_skipped_misfit = False
        for expected in dict.fromkeys(each.reasons for each in self._tested_mismatches()):
            if all(reasons[each] > explained[each] for each in expected):
                explained.update(expected)
            else:
                has_skipped_misfit = True
        left = list(reasons - explained)
        # 2. The status names the skipped groups. Without it, a group at its maximum must have nodes.
        skipped = [each for each in self.candidates if skip_reason(each)]
        if suitable := list(filter(self.is_known_to_suit, skipped)):
            failed = [each for each in skipped if each.is_in_backoff and each not in suitable]
            return _join_alternatives(_group_obstacles([*suitable, *failed]))
        if self.all:
            left = [*_group_obstacles(skipped), *(each for each in left if each not in SKIP_REASONS)]
        elif has_skipped_misfit and not (self.suitable_nodes or has_nodes_coming):
            left = [each for each in left if each != AT_MAXIMUM]
        # 3. Beside a skipped group, a repeated reason is that of equal groups, as in other zones.
        if any(each.distance <= Distance.NOT_READY for each in left):
            left = [each for each in left if each not in explained]
        # 4. The job may be meant for nodes that it misses by one mistake.
        missed = self._nearest_mismatches(is_last_resort=not left)
        left = [each for each in left if not any(each in one.reasons for one in missed)]
        obstacles = [*map(self._mismatch_obstacle, missed), *self._with_details(left, message)]
        found = _join_alternatives(obstacles or list(reasons))
        if found and missed and not left and AT_MAXIMUM in reasons:
            return found._replace(why=phrase(found.why, ", so a higher maximum size alone would not help"))
        return found

    @cached_property
    def _nodes(self) -> dict[_Mismatch, list[NodeFacts]]:
        shape = self._shape
        keys = [key for key, _ in shape.node_selector]
        keys += [one.key for term in shape.required or () for one in term.labels]
        resources = [name for name, _ in shape.requests]
        equal_nodes: dict[object, list[NodeFacts]] = {}
        for node in map(self._table.facts, self._table.names()):
            traits = (node.taints, *map(node.labels.get, keys), *map(node.allocatable.get, resources))
            equal_nodes.setdefault(traits, []).append(node)
        by_mismatch: dict[_Mismatch, list[NodeFacts]] = {}
        for nodes in equal_nodes.values():
            by_mismatch.setdefault(_find_mismatch(nodes[0], shape), []).extend(nodes)
        return by_mismatch

    @cached_property
    def _mismatches_by_group(self) -> dict[str, set[_Mismatch]]:
        """The mismatches of each group's nodes. Nodes of no known group have the empty name."""
        by_group: dict[str, set[_Mismatch]] = {}
        for mismatch, nodes in self._nodes.items():
            for node in nodes:
                by_group.setdefault(self._group_of.get(node.name, ""), set()).add(mismatch)
        return by_group

    def _may_suit(self, group: NodeGroup) -> bool:
        if self.is_known_to_suit(group):
            return True
        if self._is_named_after_other_zone(group):
            return False
        if not group.ready:
            return True
        is_unmatched = group.name not in self._mismatches_by_group
        has_unmatched_nodes = _SUITS in self._mismatches_by_group.get("", ())
        return is_unmatched and has_unmatched_nodes and group.ready <= len(self.suitable_nodes)

    def _is_named_after_other_zone(self, group: NodeGroup) -> bool:
        """Whether the group's name has a zone of the cluster's nodes, and no zone that the Pods allow."""
        named = [zone for zone in self._zones if re.search(rf"\b{re.escape(zone)}\b", group.name)]
        return bool(named) and not any(allows_zone(self._shape, zone) for zone in named)

    @cached_property
    def _zones(self) -> list[str]:
        """The zones of the nodes, except a name such as `1`, which a group's name can have by chance."""
        zones = {self._table.facts(name).labels.get(ZONE, "") for name in self._table.names()}
        return sorted(zone for zone in zones if "-" in zone)

    def _tested_mismatches(self) -> list[_Mismatch]:
        """Return the mismatches of the nodes, except those of groups that the status shows as skipped."""
        skipped = {each.name for each in self.all if skip_reason(each)}
        tested = (some for name, some in self._mismatches_by_group.items() if name not in skipped)
        return sorted(set().union(*tested) - {_SUITS})

    def _nearest_mismatches(self, *, is_last_resort: bool) -> list[_Mismatch]:
        """Return the mismatches of nodes that have the Pods' devices; as a last resort, of any nodes.

        As a last resort, those that fail the fewest filters count; otherwise those that fail only one.
        """
        if self.suitable_nodes and not is_last_resort:
            return []
        mismatches = sorted(self._nodes.keys() - {_SUITS}, reverse=True)
        with_devices = [each for each in mismatches if not each.lacks_device]
        if is_last_resort:
            mismatches = with_devices or mismatches
            fewest = min((each.failed_filters for each in mismatches), default=0)
        elif any("/" in name for name, _ in self._shape.requests):
            mismatches = with_devices
            fewest = 1
        else:
            return []
        largest: dict[object, _Mismatch] = {}
        for each in mismatches:
            if each.failed_filters == fewest:
                largest.setdefault((each.taints, each.reasons), each)
        return list(largest.values())

    def _mismatch_obstacle(self, mismatch: _Mismatch) -> ScaleUpObstacle:
        if mismatch.lacks_device:
            return size_obstacle(first_few(name for name, amount in mismatch.short if not amount))
        if mismatch.misses_disks:  # no change of the Pods makes this group suit
            return VOLUMES_OUT_OF_REACH
        parts = [taint_obstacle(mismatch.taints)] if mismatch.taints else []
        if mismatch.has_wrong_labels:
            parts.append(self._selector_obstacle(self._nodes[mismatch]))
        if sizes := " and ".join(f"{format_amount(name, amount)} {name}" for name, amount in mismatch.short):
            cure = (
                f"request at most {sizes}, less what DaemonSets take, or add a node group with larger nodes"
            )
            parts.append(ScaleUpObstacle(f"a new node would have only {sizes}", cure, Distance.INSTANCE_TYPE))
        why = join_phrases((phrase(each.why) for each in parts), ", and ")
        remedy = join_phrases((phrase(each.remedy) for each in parts), "; and ")
        return ScaleUpObstacle(why, remedy, parts[-1].distance)

    def _selector_obstacle(self, nodes: Sequence[NodeFacts]) -> ScaleUpObstacle:
        """Suggest the label that `nodes` have in place of the selected label."""
        if (difference := find_unmet_node_labels(shape_without_disks(self._shape), nodes)) is None:
            return WRONG_LABELS
        wanted = difference.lacked[0]
        values = sorted({each.labels[wanted.key] for each in nodes if wanted.key in each.labels})
        if meant := difference.correct_typo(wanted):
            values = [selector_text((meant,))]
        present = f" (nodes have {first_few(values)})" if values else ""
        cure = f"correct the selector {selector_text((wanted,))}{present}, or else add such a node group"
        return WRONG_LABELS._replace(remedy=cure)

    def _with_details(self, reasons: Sequence[ScaleUpObstacle], message: str) -> Iterator[ScaleUpObstacle]:
        """Yield the reasons with the names of taints and labels, and all lacks of resources as one reason."""
        short = {size_obstacle(name): name for name, _ in self._shape.requests}
        nodes = [node for some in self._nodes.values() for node in some]
        for reason in reasons:
            if reason == UNTOLERATED_TAINT:
                seen = {taint.key for node in nodes for taint in node.taints}
                yield taint_obstacle(
                    quote_first_few(key for key in taint_keys_in(message) if key not in seen)
                )
            elif reason == WRONG_LABELS:
                yield self._selector_obstacle(nodes)
            elif reason not in short:
                yield reason
        if resources := first_few(name for reason, name in short.items() if reason in reasons):
            yield size_obstacle(resources)


def node_groups_for(state: State, shape: PodShape) -> NodeGroups:
    cache = _node_groups_by_shape(state)
    if shape not in cache:
        cache[shape] = NodeGroups(state, shape)
    return cache[shape]


@once_per_state
def _node_groups_by_shape(_: State) -> dict[PodShape, NodeGroups]:
    return {}


def skip_reason(group: NodeGroup) -> ScaleUpObstacle | None:
    """Return the reason for which the autoscaler does not test the group's fit, in the order of its tests."""
    if "Unhealthy" in (group.health, group.scale_up):
        return UNHEALTHY
    if group.is_in_backoff:
        return IN_BACKOFF
    return AT_MAXIMUM if group.is_at_maximum else None


def _group_obstacles(groups: Sequence[NodeGroup]) -> list[ScaleUpObstacle]:
    """Describe skipped groups. Those with one fault, as in several zones, share an obstacle."""
    by_fault: dict[object, list[NodeGroup]] = {}
    for group in groups:
        reason = skip_reason(group)
        detail = group.max_size if reason == AT_MAXIMUM else group.error_code
        by_fault.setdefault((reason, detail), []).append(group)
    return [group_obstacle(*equal) for equal in by_fault.values()]


def group_obstacle(group: NodeGroup, *equal: NodeGroup) -> ScaleUpObstacle:
    """Describe a skipped group by its name, together with the `equal` groups that have the same fault."""
    names = quote_first_few(short_group_name(each.name) for each in (group, *equal))
    name = ("each of the node groups " if equal else "node group ", *names)
    target = ("one of the node groups ", *names) if equal else name
    reason = skip_reason(group)
    if reason == AT_MAXIMUM:
        why = (*name, f" is at its maximum size of {group.max_size}")
        return AT_MAXIMUM._replace(why=why, remedy=("raise the maximum size of ", *target))
    if reason == UNHEALTHY:
        return UNHEALTHY._replace(why=(*name, " is unhealthy"), remedy=("repair the nodes of ", *target))
    if group.error_code == "timeout":
        why = ("the last scale-up of ", *name, " timed out before its nodes were ready")
        cure = (
            "check that the machines of ",
            *target,
            " start, and that their kubelets can join the cluster",
        )
    else:
        code = f" ({group.error_code})" if group.error_code else ""
        why = ("the last scale-up of ", *name, f" failed{code}")
        cure = ("check the cloud's quota and capacity for ", *target, ", or add another node group")
    return IN_BACKOFF._replace(
        why=why, remedy=cure, pools=(short_group_name(group.name),), provider_error=group.error_message
    )


def _join_alternatives(obstacles: Sequence[ScaleUpObstacle]) -> ScaleUpObstacle | None:
    """Join the obstacles of several groups. A failed scale-up is first, since some Pod wanted that group."""
    ordered = sorted(
        dict.fromkeys(obstacles), key=lambda each: (each.distance is not Distance.NOT_READY, each.distance)
    )
    if len(ordered) < 2:
        return next(iter(ordered), None)
    first, *others = ordered
    of_others = (phrase("other node groups do not help, because ", each.why) for each in others)
    return first._replace(
        details=(*first.details, *of_others),
        other_remedies=tuple(each.remedy for each in others),
    )


def _find_mismatch(node: NodeFacts, shape: PodShape) -> _Mismatch:
    lasting = (
        each
        for each in node.taints
        if each.effect != "PreferNoSchedule" and not _PASSING_TAINT.search(each.key)
    )
    sizes = ((name, int(node.allocatable.get(name, 0)), int(amount)) for name, amount in shape.requests)
    has_wrong_labels = find_unmet_node_labels(shape_without_disks(shape), [node]) is not None
    return _Mismatch(
        first_few(format_taint(each) for each in lasting if not is_taint_tolerated(each, shape.tolerations)),
        has_wrong_labels,
        tuple((name, size) for name, size, request in sizes if size < request),
        not has_wrong_labels and find_unmet_node_labels(shape, [node]) is not None,
    )


@once_per_state
def group_names_by_node(state: State) -> dict[str, str]:
    """Match nodes to groups by a label, or by the start of their names. The status lists no nodes."""
    status = autoscaler_status(state)
    groups = status.groups if status else ()
    by_stem = {_name_stem(each.name): each.name for each in groups if each.registered}
    stems = sorted(by_stem, key=len, reverse=True)
    matches = {}
    for name in state.nodes.names() if stems else ():
        labels = state.nodes.facts(name).labels
        found = [value for key, value in labels.items() if value in by_stem and _GROUP_LABEL.search(key)]
        found += filter(name.startswith, stems)
        if found:
            matches[name] = by_stem[found[0]]
    return matches


def _name_stem(group_name: str) -> str:
    """Return the part of a group's name that its nodes show."""
    if found := _EKS_GROUP.fullmatch(group_name):
        return found[1] or found[2]
    return short_group_name(group_name).removesuffix("-grp")
