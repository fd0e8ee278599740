"""The topology domains in which a group did not fit, one by one and in one line."""

from collections.abc import Sequence

from ganger.domain.events import GroupFinding, PlacementFinding, ShapeFinding
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.resources import insufficient_text, to_quantity
from ganger.domain.kube.wording import plural
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.objects import POD_GROUP
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.attempts import Placement

_MAX_REASONS = 3


def results_per_tried_domain(finding: GroupFinding) -> tuple[Placement, ...]:
    return tuple(
        Placement(
            group=finding.group,
            key=str(finding.topology_key),
            domain=each.domain,
            nodes=each.nodes,
            scheduled=each.scheduled,
            reason=each.reason,
            resource=each.resource or None,
            asked=to_quantity(each.resource, each.asked) if each.resource else None,
            free=to_quantity(each.resource, each.free) if each.resource else None,
        )
        for each in finding.placements
    )


def summarize_domains(finding: GroupFinding, *, where: str = "") -> str:
    """Summarize in one line why the group fits in no topology domain, most frequent reason first.

    Example: `0/12 racks fit: 9 Insufficient nvidia.com/gpu (best: rack-7, 56 free, 64 needed), 3 …`. `where`
    names a larger domain (` in zone z1`).
    """
    by_reason: dict[str, list[PlacementFinding]] = {}
    for each in finding.placements:
        by_reason.setdefault(_describe_domain_refusal(each), []).append(each)
    ranked = sorted(by_reason.items(), key=lambda item: (-len(item[1]), not item[1][0].resource, item[0]))
    parts = [f"{len(alike)} {lack}{_best_domain_clause(alike)}" for lack, alike in ranked[:_MAX_REASONS]]
    left = sum(len(alike) for _, alike in ranked[_MAX_REASONS:])
    parts += [f"{left} for other reasons"] if left else []
    domains = plural(domain_noun(str(finding.topology_key)))
    return f"0/{len(finding.placements)} {domains}{where} fit: {', '.join(parts)}"


def describe_lack_of_domain(finding: GroupFinding, *, where: str = "") -> str:
    """Say that no topology domain takes the group, and name the resource if all domains lack the same one."""
    noun = domain_noun(str(finding.topology_key))
    first, *others = {each.resource for each in finding.placements}
    is_short = first and not others and all(int(each.free) < int(each.asked) for each in finding.placements)
    lack = f"has enough free {first}" if is_short else "can take them all"
    return f"its Pods must run in one {noun}, and no {noun}{where} {lack}"


def domain_closest_to_fitting(found: GroupFinding) -> PlacementFinding | None:
    """Return the tried topology domain in which most of the group's Pods fit; None if none was tried."""
    return min(found.placements, key=_nearness_sort_key, default=None)


def last_tried_domain_label(state: State, shape: ShapeFinding) -> str:
    """The domain in which Pods were last tried, as in `rack r1`; empty if their group may use all nodes."""
    pod = state.pods.get(shape.pods[0])
    node = next((node for reason in shape.nodes for node in reason.examples), None)
    if pod is None or pod.group is None or node not in state.node_records:
        return ""
    labels = state.nodes.facts(node).labels
    groups = state.forest.ancestor_chain(POD_GROUP, pod.group).groups
    key = next((group.topology_key for group in groups if group.topology_key is not None), None)
    return "" if key is None or key not in labels else f"{domain_noun(key)} {labels[key]}"


def domain_noun(key: str) -> str:
    """Return `rack` for the label `example.com/rack`; a kind's name gets a suffix: `pod domain`."""
    word = key.rpartition("/")[2]
    return f"{word} domain" if find_kind(word) else word


def _describe_domain_refusal(each: PlacementFinding) -> str:
    if not each.resource:  # the log has only kube-scheduler's text for other filters
        return each.reason.replace("node(s) ", "whose nodes ", 1)
    if int(each.free) < int(each.asked):
        return insufficient_text(each.resource)
    return f"with enough {each.resource} in sum, but not node by node"


def _best_domain_clause(alike: Sequence[PlacementFinding]) -> str:
    best = min(alike, key=_nearness_sort_key)
    if not best.resource:
        return ""
    free, asked = format_amount_pair(best.resource, best.free, best.asked)
    return f" (best: {best.domain}, {free} free, {asked} needed)"


def _nearness_sort_key(each: PlacementFinding) -> tuple[int, bool, int, str]:
    has_no_usable_nodes = any(each.reason == plugin.reason for plugin in NODE_FILTERS)
    return (-each.scheduled, has_no_usable_nodes, -int(each.free), each.domain)


def count_pods_in_best_domain(found: GroupFinding) -> int:
    """Count the waiting Pods of a refused group that fit. The finding itself counts in the first domain."""
    best = domain_closest_to_fitting(found)
    if best is None or not found.group.startswith(f"{POD_GROUP}/"):
        return found.placed
    running = found.scheduled - found.placed
    return best.scheduled - running
