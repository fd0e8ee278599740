"""The controller of a job has not made all Pods that it needs, and no other check knows why."""

from collections.abc import Iterator

from ganger.domain.findings.commands import kubectl_on
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.wording import number_of, of_its, so_many
from ganger.live.jobs.reader import JobPart, is_active
from ganger.live.jobs.registry import READER_OF
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.stored import is_admitted
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.controller.parts import going_parts, is_suspended_by_queue, queue_named


class PodsNotMadeCheck(Check):
    codes = ("controller.podsNotMade", "controller.notResumed")
    is_last_resort = True

    def applies(self, case: Case) -> bool:
        """No controller runs on a copy of the cluster."""
        job = case.job
        return (
            case.forked_at is None and bool(job.missing) and sum(map(is_active, job.pods)) < (job.needed or 0)
        )

    def run(self, case: Case) -> Iterator[Finding]:
        job, top = case.job, case.job.parts[0]
        for part, facts in going_parts(case):
            if facts.suspended and is_suspended_by_queue(case, part):
                yield _not_resumed(case, part)
                return
        assert top.declared is not None
        missing, controller = (
            sum(role.number for role in job.missing),
            READER_OF[top.declared.name].controller,
        )
        delay = next(_delays(case), None)
        said = max(
            (each for part in job.parts for each in case.said(part.uid)),
            key=lambda each: each.last,
            default=None,
        )
        roles = ", ".join(so_many(role.number, f"{role.name} Pod") for role in job.missing)
        lacks = roles if top.facts is not None and len(top.facts.roles) > 1 else so_many(missing, "Pod")
        named = Ref(top.declared.kind.name, top.ref.namespace, top.ref.name)
        look = Remedy(
            kind="checkController",
            phrase=(f"check that {controller} runs, and read its log",),
            commands=(kubectl_on("describe", named, group=top.declared.kind.group),),
        )
        verb = number_of(missing, "does", "do")
        unexplained = "ganger finds no cause in what it has read"
        yield Finding(
            code="controller.podsNotMade",
            status=Effect.BLOCKS if delay is None else Effect.WAITS,
            summary=(f"{of_its(missing, job.wanted or 0)} {verb} not exist",),
            clauses=((f"{controller} has not made {lacks}",), (delay or unexplained,)),
            said=said,
            remedies=(look,) if delay is None else (),
        )


def _delays(case: Case) -> Iterator[str]:
    """The reasons for which a controller that is well waits."""
    job = case.job
    if leaving := sum(pod.deletion is not None and not pod.terminal for pod in job.pods):
        yield f"it may wait for the end of {so_many(leaving, 'terminating Pod')}"
    if job.bound:
        yield from (facts.order for _, facts in going_parts(case) if facts.order)
    if failed := sum(pod.phase == "Failed" for pod in job.pods):
        yield f"{so_many(failed, 'Pod')} failed; a controller waits before it tries again or gives up"


def _not_resumed(case: Case, part: JobPart) -> Finding:
    queue = queue_named(part, case.job.parts[0])
    waits: Phrase = ("it is suspended until Kueue admits it", f" through LocalQueue {queue}" if queue else "")
    if is_admitted(case):
        clauses: list[Phrase] = [("Kueue has admitted it, but has not resumed it",)]
    elif case.job.groups:
        clauses = [waits, ("Kueue has not resumed it yet",)]
    else:
        save = "kubectl get workloads.kueue.x-k8s.io -A -o yaml"
        clauses = [
            waits,
            ("Kueue has made no Workload for it, or that was not read",),
            (f"save them with `{save}`",),
        ]
    return Finding(
        code="controller.notResumed",
        status=Effect.WAITS,
        summary=("it waits for Kueue",),
        clauses=tuple(clauses),
    )


CHECK = PodsNotMadeCheck()
