"""A Pod is bound to a node that cannot use its devices or its volume, so the driver is right to refuse.

A `nodeName` in the template causes that, and so does a scheduler that overlooks the claim.
"""

from collections.abc import Iterator
from typing import NamedTuple

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import selects_node
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import by_count, compress_names, first_few, format_pod_names
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.volumes.topology import node_matches_terms
from ganger.interpreting.findings.finding import Fix, Quoted
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import PodFault, untested_remedy


class _Misplaced(NamedTuple):
    """The Pods whose nodes cannot use a claim, and the names of the nodes that can."""

    pods: list[Pod]
    nodes: list[str]


def misplaced_pod_fault(case: Case, pod: Pod, kind: str, code: str, said: Quoted) -> PodFault | None:
    """Return a fault if the Pod's node cannot use one of its claims of `kind`; else None."""
    claims = case.cached(_misplaced_pods_by_claim)
    claim = next((each for each in _claims_out_of_reach(case.state, pod) if each.kind == kind), None)
    if claim is None or claim not in claims:
        return None
    pods, nodes = claims[claim]
    names, where = format_pod_names(pods), first_few(compress_names(nodes))
    wrong_nodes = first_few(sorted({str(each.node) for each in pods}))
    bound = f"{names} {by_count(len(pods), 'is', 'are')} bound to {wrong_nodes}"
    if nodes:
        cause = (f"{bound}, but only {where} can use ", claim)
        step = f"recreate {names} without a nodeName, so that the scheduler can choose {where}"
    else:
        cause = (f"{bound}, but no node can use ", claim)
        step = f"bring back a node that can use the claim, or recreate {names} with a new claim"
    return PodFault(code, cause, remedies=untested_remedy(Fix.FIX_TEMPLATE, step), said=said)


def _misplaced_pods_by_claim(case: Case) -> dict[Ref, _Misplaced]:
    state = case.state
    found: dict[Ref, _Misplaced] = {}
    for pod in (each for each in case.job.pods if each.phase == "Pending"):
        for claim in _claims_out_of_reach(state, pod):
            if claim not in found:
                nodes = map(state.nodes.facts, sorted(state.nodes.names()))
                found[claim] = _Misplaced([], [node.name for node in nodes if _can_use(state, node, claim)])
            found[claim].pods.append(pod)
    return found


def _claims_out_of_reach(state: State, pod: Pod) -> Iterator[Ref]:
    if pod.node is None or pod.node not in state.nodes:
        return
    devices = filter(None, state.claimant_of(pod).claim_names_by_entry().values())
    claims = [Ref("ResourceClaim", pod.namespace, name) for name in devices]
    if pod.spec.volumes is not None:
        claims += (Ref.parse(f"PersistentVolumeClaim/{key}") for key in pod.spec.volumes.claim_keys(pod.key))
    node = state.nodes.facts(pod.node)
    yield from (claim for claim in dict.fromkeys(claims) if not _can_use(state, node, claim))


def _can_use(state: State, node: NodeFacts, claim: Ref) -> bool:
    """Return False only if the claim's allocation or volume was read, and does not select the node."""
    if claim.kind == "ResourceClaim":
        devices = state.devices.claims.get(claim.key)
        terms = devices.allocation.node_selector if devices and devices.allocation else None
        return terms is None or selects_node(terms, node.name, node.labels)
    stored = state.volumes.claims.get(claim.key)
    volume = state.volumes.volume_of(stored) if stored else None
    return volume is None or node_matches_terms(volume.affinity, node.labels)
