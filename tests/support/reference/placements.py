"""Placements: among which sets of nodes a group with a topology constraint chooses, and which is best.

Source: KEP-5732; kube-scheduler 1.37, TopologyPlacementGenerator, PodGroupPodsCount, NodeResourcesFit.
"""

from collections.abc import Sequence

from support.reference.amounts import Manifest, offered, requested, requested_when_scored
from support.reference.filters import Host
from support.reference.forest import Tree
from support.reference.trials import Placed, key_of


class NoOneDomain(Exception):
    """The members that run do not tell one domain; the message is Kubernetes' text."""


def domains(tree: Tree, key: str, cluster: list[Host], names: list[str]) -> dict[str, list[str]]:
    """The nodes among `names` by their value of the label `key`, by that value.

    Members that run leave only their own value. Raises NoOneDomain if they have several or none.
    """
    labels = {host.name: host.labels for host in cluster}
    pinned = set()
    for leaf in tree.leaves():
        for pod, node in leaf.running:
            if key not in labels.get(node, {}):
                raise NoOneDomain(
                    "cannot determine domain for already scheduled pods: "
                    f"no topology domain found for pod {pod['metadata']['name']}"
                )
            pinned.add(labels[node][key])
    if len(pinned) > 1:
        raise NoOneDomain(
            "cannot determine domain for already scheduled pods: "
            f"more than 1 domain found for pod group: {', '.join(sorted(pinned)[:2])}"
        )
    found: dict[str, list[str]] = {}
    for name in names:
        value = labels[name].get(key)
        if value is not None and (not pinned or value in pinned):
            found.setdefault(value, []).append(name)
    return {value: found[value] for value in sorted(found)}


def most_nominated(tree: Tree, placements: dict[str, list[str]], hopes: dict[str, str]) -> str:
    """The placement with most of the nodes that the group's members are nominated to, of equals the first."""
    members = [key_of(pod) for leaf in tree.leaves() for pod in leaf.waiting]
    wanted = [hopes[key] for key in members if key in hopes]
    return max(placements, key=lambda value: sum(node in placements[value] for node in wanted))


def best_placement(choices: dict[str, tuple[list[str], Placed]], running: int, cluster: list[Host]) -> str:
    """The placement with the best score, of equals the first by name.

    Each has its nodes and what would be placed there; `running` members of the group have a node already.
    """
    members = {value: running + len(placed) for value, (_, placed) in choices.items()}
    scores = {
        value: members[value] * 100 // max(members.values())
        + most_allocated_score([host for host in cluster if host.name in names], [pod for pod, _ in placed])
        for value, (names, placed) in choices.items()
    }
    return min(choices, key=lambda value: (-scores[value], value))


def most_allocated_score(
    hosts: list[Host],
    placed: list[Manifest],
    resources: Sequence[tuple[str, int]] = (("cpu", 1), ("memory", 1)),
) -> int:
    """MostAllocated of the hosts, as if they were one, with the pods that would be placed there.

    `resources` have weights. Hosts without a resource, and what runs there, do not matter for it.
    """
    points = weights = 0
    for resource, weight in resources:
        owners = [host for host in hosts if offered(host.node).get(resource, 0) > 0]
        asked = sum(_scored_request(resource, pod) for pod in placed)
        always = resource in ("cpu", "memory", "ephemeral-storage")
        if resource == "pods" or not owners or not (always or asked):
            continue
        whole = sum(offered(host.node)[resource] for host in owners)
        used = asked + sum(_scored_request(resource, pod) for host in owners for pod in host.pods)
        points += weight * (100 if used > whole else used * 100 // whole)
        weights += weight
    return points // weights if weights else 0


def _scored_request(resource: str, pod: Manifest) -> int:
    return requested_when_scored(pod).get(resource, requested(pod).get(resource, 0))
