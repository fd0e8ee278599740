"""The capacity that the Pods need is used by Pods which were deleted, and do not end."""

from collections.abc import Iterator

from ganger.domain.explaining.figures import CauseKind
from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Listed, Ref
from ganger.domain.kube.wording import named, number_of
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.live.jobs.per_state import once_per_state
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.pod_faults import advice, is_overdue, pods_needed, unbound_pods
from ganger.queries.why.checks.scheduling.free_room import FreeRoom


class StuckHolders(Check):
    codes = ("scheduling.heldByTerminating",)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.state.observed is None or case.forked_at is not None or case.placement is None:
            return
        if (cause := case.placement.cause) is None or cause.kind is not CauseKind.RESOURCES:
            return
        stuck = [pod for pod in _leaving(case.state) if is_overdue(case, pod)]
        if not (holders := _in_the_way(case, stuck)):
            return
        nodes, count = sorted({str(pod.node) for pod in holders}), len(holders)
        where, who = named(nodes), number_of(count, "a Pod that is", "Pods that are")
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS,
            summary=(f"the capacity that it needs is used by {who} stuck in Terminating",),
            clauses=(
                (
                    Listed.of(*(pod.subject for pod in holders)),
                    f" on {where} {number_of(count, 'has', 'have')} not ended within the grace period",
                ),
            ),
            objects=tuple(Ref.of(pod.subject) for pod in holders[:3]),
            remedies=advice(
                "repairNode",
                f"check the kubelet and the container runtime of {where}",
                kubectl("describe", "node", nodes[0]),
            ),
            resource=cause.resource,
        )


@once_per_state
def _leaving(state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if pod.exceptions.deletion and pod.node and not pod.terminal]


def _in_the_way(case: Case, stuck: list[Pod]) -> list[Pod]:
    """Those of `stuck` that must end so that the job has room; none if it has none without all of them."""
    if not stuck or not (pods := unbound_pods(case)):
        return []
    needed = pods_needed(case.job)
    lacking = len(pods) if needed is None else min(needed - len(case.job.bound), len(pods))
    room, holders = FreeRoom(case.state), []
    room.take(stuck, -1)
    if room.places(pods) < lacking:
        return []
    for pod in sorted(stuck, key=lambda pod: pod.key):
        room.take([pod])
        if room.places(pods) < lacking:
            room.take([pod], -1)
            holders.append(pod)
    return holders


CHECK = StuckHolders()
