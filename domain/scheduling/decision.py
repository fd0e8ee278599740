"""A decision: the batch of events of one attempt, and what it relies on."""

import msgspec

from ganger.domain.events import GroupAttempted, Payload, PodAssumed, PodBound


class Decision(msgspec.Struct, frozen=True):
    """The result of one scheduling cycle, made at time `at` (microseconds) from log position `snapshot`.

    `payloads` are the batch to append, GroupAttempted first; `cause` is the position of the change that led
    to it. The other fields list what the decision relies on, so that it can be checked against later events:

    - `pods`: the keys of the Pods that were tried. `groups`: the subjects of all groups of the tree.
    - `nodes`: the chosen nodes, which must still have as much free as in the snapshot.
    - `domain_nodes`: nodes with running members, of which the labels decide the domain of a group.
    - `victims`: the keys of the Pods that it evicts.
    - `rules`: whether rules about other Pods apply. Then it relies on all Pods on nodes, on all nodes, and on
      the labels of namespaces.
    - `claims`: whether Pods with volumes or devices were tried. Then it relies on all objects about those,
      and on all Pods with volumes that are on nodes.
    """

    snapshot: int
    at: int
    payloads: tuple[Payload, ...]
    pods: frozenset[str]
    groups: frozenset[str]
    nodes: frozenset[str]
    victims: frozenset[str]
    cause: int
    domain_nodes: frozenset[str] = frozenset()
    rules: bool = False
    claims: bool = False

    @property
    def attempt(self) -> GroupAttempted:
        first = self.payloads[0]
        assert isinstance(first, GroupAttempted)
        return first

    @property
    def bindings(self) -> list[PodBound | PodAssumed]:
        return [payload for payload in self.payloads if isinstance(payload, (PodBound, PodAssumed))]

    @property
    def binds_all_tried_pods(self) -> bool:
        return len(self.bindings) == len(self.pods)
