"""A recorder without an API server: changes go through its writer and get advice."""

from collections.abc import Iterable

from ganger.advising.adviser import Adviser
from ganger.advising.logged_advice import decode_advice
from ganger.domain.events import ALL_ADVICE, Advised
from ganger.domain.kube.times import SECOND
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.needed_kinds import is_needed_kind
from ganger.record.writer import RecordWriter
from ganger.store.engine import Store
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import Manifest
from support.running.observed import Change, added

NO_CPU = "0/1 nodes are available: 1 Insufficient cpu."


class Advising:
    """The cluster `stream` of `store`, as it is recorded. `listed` are the objects of its first list."""

    def __init__(self, store: Store, *listed: Manifest, stream: str = "default") -> None:
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.cluster = Cluster.open(store, stream, clock=self.clock)
        self.writer = RecordWriter(self.cluster, "uid-of-kube-system")
        self.adviser = Adviser(self.cluster)
        self.write(added(*listed))

    def see(self, *objects: Manifest, after_us: int = 3 * SECOND) -> list[Advised]:
        """Write `objects` as one batch; the new advice."""
        self.clock.advance_to(self.clock.now() + after_us)
        return self.write(added(*objects))

    def write(self, changes: Iterable[Change]) -> list[Advised]:
        """Write `changes` as one batch; the new advice."""
        seen = (
            Observation(
                each["type"],
                each["object"]["apiVersion"].rpartition("/")[0],
                each["object"]["kind"],
                each["object"],
            )
            for each in changes
        )
        self.writer.write([each for each in seen if is_needed_kind(each.api_group, each.kind)], {})
        advice = self.adviser.compute_new_advice()
        self.writer.write((), {}, advice)
        return advice

    @property
    def advice(self) -> list[Advised]:
        """All that the log has."""
        return list(map(decode_advice, self.cluster.log.history(ALL_ADVICE)))


def refused(pod: Manifest, message: str = NO_CPU) -> Manifest:
    """`pod` after its scheduler has refused it."""
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return {**pod, "status": {"conditions": [condition]}}


def refused_group(group: Manifest) -> Manifest:
    """A PodGroup with a minimum of 2, after its scheduler has placed only one member."""
    condition = {
        "type": "PodGroupInitiallyScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": "minCount (2) cannot be satisfied: 1 scheduled, 0 remaining",
    }
    return {**group, "status": {"conditions": [condition]}}


def bound(pod: Manifest, node: str) -> Manifest:
    """`pod` after its scheduler has bound it."""
    return {**pod, "spec": {**pod["spec"], "nodeName": node}}
