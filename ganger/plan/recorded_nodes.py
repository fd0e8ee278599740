"""The nodes of a log, each with its history and its daemons."""

from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.taint_meanings import may_be_tolerated
from ganger.domain.log.envelope import canonical
from ganger.domain.state.state import State
from ganger.domain.state.totals import is_extended
from ganger.plan.load import Node, NodeChange
from ganger.plan.recorded_jobs import SEEN_LATE
from ganger.worker.cluster import Cluster


class _Version(NamedTuple):
    """A node from the time `at` on, when it had so many `pods`. Without `facts`, it is deleted."""

    at: int
    facts: NodeFacts | None
    position: int
    pods: int


class RecordedNodes:
    """Follows `state` from now on."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._versions: dict[str, list[_Version]] = {}
        self._created: dict[str, int] = {}
        self._daemons: dict[str, dict[str, int]] = {}
        self._most_daemons: dict[str, tuple[int, ...]] = {}
        for name in state.node_records:
            self.note(name)

    def note(self, name: str) -> None:
        """The node was added, updated or deleted. A heartbeat or a new image is no change."""
        state, versions = self._state, self._versions.setdefault(name, [])
        at, pods = state.at, sum(state.nodes.pods(name).values())
        if (record := state.node_records.get(name)) is None:
            versions.append(_Version(at, None, 0, pods))
            return
        facts, last = replace(state.nodes.facts(name), images={}), versions[-1] if versions else None
        self._created.setdefault(name, record.created_us)
        if (last is None or last.facts is None) and record.created_us < at - SEEN_LATE:
            at = max(record.created_us, last.at if last else 0)
        if last is None or last.facts != facts:
            versions.append(_Version(at, facts, record.manifest, pods))

    def note_daemon(self, node: str, owner: str, template: int | None) -> None:
        """`owner` has a Pod of `template` on `node`; with None, it has none there any more."""
        daemons = self._daemons.setdefault(node, {})
        if template is None:
            daemons.pop(owner, None)
            return
        daemons[owner] = template
        if len(daemons) >= len(self._most_daemons.get(node, ())):
            self._most_daemons[node] = tuple(daemons.values())

    def nodes(self, cluster: Cluster, begin: int, last: int) -> tuple[Node, ...]:
        """With the changes up to `last`. A node that is older than `begin` is there from the beginning."""
        kept = {name: [x for x in versions if x.at <= last] for name, versions in self._versions.items()}
        found = cluster.manifests_at([x.position for versions in kept.values() for x in versions if x.facts])
        manifests = {position: canonical(manifest) for position, manifest in found.items()}
        nodes = []
        for name, versions in kept.items():
            if not versions:
                continue
            history = [NodeChange(x.at, manifests[x.position] if x.facts else None, x.pods) for x in versions]
            if min(self._created[name], versions[0].at) <= begin:
                history[0] = replace(history[0], at_us=0)
            usual = manifests[_usual(versions, min(last, self._state.at)).position]
            is_constant = len(history) == 1 and not history[0].at_us
            nodes.append(
                Node(name, usual, self._most_daemons.get(name, ()), () if is_constant else tuple(history))
            )
        return tuple(nodes)


def _usual(versions: list[_Version], end: int) -> _Version:
    """The version that lasted longest among those in which the node was in service and had its devices."""

    def rank(version: _Version, until: int) -> tuple[object, ...]:
        if (facts := version.facts) is None:
            return ()
        in_service = not facts.unschedulable and all(map(may_be_tolerated, facts.taints))
        has_devices = any(amount and is_extended(name) for name, amount in facts.allocatable.items())
        is_wanted = all(each.effect != "PreferNoSchedule" for each in facts.taints)  # as by an autoscaler
        return in_service, has_devices, is_wanted, until - version.at

    ends = [*(each.at for each in versions[1:]), end]
    return max(zip(versions, ends, strict=True), key=lambda each: rank(*each))[0]
