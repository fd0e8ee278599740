"""What an attempt found, as the fields of its event."""

from collections.abc import Iterator

from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.log.events import GroupFinding, ShapeFinding
from ganger.domain.scheduling.diagnosis import Diagnosis
from ganger.domain.scheduling.gang import Misfit
from ganger.domain.scheduling.group_tree import GroupOutcome, GroupStatus
from ganger.domain.state.state import State


def group_findings(state: State, outcome: GroupOutcome, answer: str | None) -> tuple[GroupFinding, ...]:
    """One finding for each group of the tree, parents first; `answer` is the message of preemption."""
    return tuple(_group_findings(state, outcome, None, answer))


def _group_findings(
    state: State, outcome: GroupOutcome, parent: str | None, answer: str | None
) -> Iterator[GroupFinding]:
    group, refused = outcome.branch.group, outcome.status is GroupStatus.UNSCHEDULABLE
    leaf = outcome.branch.is_leaf
    own_refusal = leaf and refused and outcome.refused_with is None
    yield GroupFinding(
        created=state.members_of(group.key).created if leaf else len(outcome.branch.children),
        domain=outcome.domain,
        fitted=tuple(placed.pod.key for placed in outcome.placed) if own_refusal else (),
        group=group.subject,
        message=texts.with_preemption(outcome.text, answer) if refused and answer else outcome.text,
        minimum=group.min_count,
        parent=parent,
        placed=len(outcome.placed),
        placements=outcome.placements,
        policy=group.policy,
        refused_with=outcome.refused_with,
        remaining=outcome.remaining,
        scheduled=outcome.scheduled,
        status=outcome.status.value,
        text=outcome.text,
        topology_key=group.topology_key,
        untried=tuple(pod.key for pod in outcome.untried),
    )
    for child in outcome.children:
        yield from _group_findings(state, child, group.subject, answer)


def shape_findings(outcome: GroupOutcome) -> tuple[ShapeFinding, ...]:
    """For each PodGroup in turn, one finding for each shape and message, with all its members."""
    findings: list[ShapeFinding] = []
    for below in outcome.each():
        merged: dict[tuple[PodShape, str], Misfit] = {}
        for misfit in below.misfits:
            key = (misfit.shape.without_claims, misfit.diagnosis.message)
            if key in merged:
                merged[key].pods.extend(misfit.pods)
            else:
                merged[key] = Misfit(misfit.shape, misfit.diagnosis, list(misfit.pods))
        findings += (
            shape_finding(misfit.shape, misfit.diagnosis, tuple(pod.key for pod in misfit.pods))
            for misfit in merged.values()
        )
    return tuple(findings)


def shape_finding(
    shape: PodShape, diagnosis: Diagnosis, pods: tuple[str, ...], preemption: str | None = None
) -> ShapeFinding:
    """Why `pods`, which have one `shape`, fit on no node; `preemption` is added to the message."""
    message = diagnosis.message if preemption is None else f"{diagnosis.message} {preemption}"
    return ShapeFinding(
        message=message,
        nodes=diagnosis.nodes,
        pods=pods,
        requests=shape.stated_requests,
        resources=diagnosis.resources,
        total=diagnosis.total,
    )
