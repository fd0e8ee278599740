"""The Pods of a job that still need a node, also those that do not exist yet, and changes of their spec."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.domain.findings.edits import Edit, RecreateObjects, Rewrite
from ganger.domain.findings.finding import Effect, Remedy
from ganger.domain.kube.wording import number_of
from ganger.domain.state.objects import Pod
from ganger.why.case.case import Case
from ganger.why.case.job_edits import in_templates


class UnplacedPods(NamedTuple):
    """`pods` exist in the cluster or only in a plan. `is_ahead` if none is before the scheduler yet."""

    pods: Sequence[Pod]
    is_ahead: bool

    @property
    def status(self) -> Effect:
        return Effect.WOULD_BLOCK if self.is_ahead else Effect.BLOCKS


def unplaced_pods(case: Case) -> Iterator[UnplacedPods]:
    """First those before the scheduler, then those which are gated or missing. Neither is empty."""
    job = case.job
    if job.needed and len(job.bound) >= job.needed:
        return
    waiting = [pod for pod in job.pending if pod.deletion is None]
    if ready := [pod for pod in waiting if not pod.spec.gates]:
        yield UnplacedPods(ready, is_ahead=False)
    if case.shared is None and (len(ready) < len(waiting) or job.missing or (job.groups and not job.pods)):
        from ganger.why.case.planned_pods import planned

        known = {pod.key for pod in ready}
        if later := [pod for pod in planned(case).pods if pod.key not in known]:
            yield UnplacedPods(later, is_ahead=True)


def with_other_spec(case: Case, kind: str, change: str, pods: Sequence[Pod], rewrite: Rewrite) -> Remedy:
    """The remedy to `rewrite` the spec of `pods`: in the templates of their job, or else in new Pods."""
    top = case.job.parts[0] if case.job.parts else None
    edits: tuple[Edit, ...] = ()
    if top is None or top.ref != case.ref:
        if all(pod.key in case.state.pods for pod in pods):
            edits = (RecreateObjects(tuple(pod.key for pod in pods), (), lambda pod: rewrite(pod["spec"])),)
        return Remedy(
            kind=kind, phrase=(f"recreate the {number_of(len(pods), 'Pod', 'Pods')} {change}",), edits=edits
        )
    paths = [role.path for role in top.facts.roles] if top.facts else []
    edits = in_templates(top, paths, lambda template: rewrite(template.get("spec") or {}))
    return Remedy(
        kind=kind, phrase=("submit ", top.ref, f" {change}"), edits=edits, subjects=(top.ref.subject,)
    )
