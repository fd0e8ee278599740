"""What one node adds to the room of its topology domain."""

from typing import NamedTuple

from ganger.domain.kube.node_facts import NodeFacts


class NodeRoom(NamedTuple):
    """For how many equal Pods `node` has resources. If it `is_closed`, a taint or a cordon keeps them off."""

    node: NodeFacts
    domain: str
    now: int
    if_empty: int
    is_closed: bool
