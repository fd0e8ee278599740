"""ganger cannot judge a job: its object is unread or not understood, or it names another controller."""

from collections.abc import Iterator
from typing import Final

from ganger.advising.unread_kinds import find_forbidden_kind, unread_kinds_hint
from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Topic
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.read_kinds.kueue import MULTI_KUEUE
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import is_finished_or_remote
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import unfinished_job_objects
from ganger.why.checks.controller.ended import job_deletion_time
from ganger.why.checks.started import runs_under_other_controller

_CORRECT_KIND: Final = Remedy(kind=Fix.NEXT_STEP, phrase=("compare the job with the paths in its JobKind",))


class UnreadOrUnparsedJobCheck(Check):
    """ganger cannot read the job's object.

    - `controller.notUnderstood`: A field of the job is invalid, its version is unknown, or its owners form a
      cycle. Or its JobKind gives no number of Pods for a role. Or an object that it may need is unreadable.
    - `controller.ownerUnknown`: The job is known only from owner references or Events, so ganger does not
      know how many Pods it wants.
    """

    codes = (Code.CONTROLLER_NOT_UNDERSTOOD, Code.CONTROLLER_OWNER_UNKNOWN)

    def applies(self, case: Case) -> bool:
        return bool(case.job.parts)

    def run(self, case: Case) -> Iterator[Finding]:
        top = case.job.parts[0]
        doubted = next((part for part in case.job.parts if part.manifest is not None and part.problem), None)
        if doubted is not None:
            yield Finding(
                code=Code.CONTROLLER_NOT_UNDERSTOOD,
                status=Effect.UNKNOWN,
                summary=("ganger cannot fully evaluate ", doubted.ref),
                clauses=((doubted.problem,),),
                not_judged=(doubted.ref.kind,),
                remedies=(_CORRECT_KIND,) * doubted.violates_job_kind,
            )
        for sentence in (
            top.facts.assumed if top.facts and case.job.missing and case.forked_at is None else ()
        ):
            summary = (sentence.removesuffix("."),)
            yield Finding(code=self.codes[0], status=Effect.UNKNOWN, topic=Topic.NOTE, summary=summary)
        is_asked = top.ref == case.ref and case.state.observed is not None
        if (
            is_asked
            and top.manifest is None
            and case.cached(job_deletion_time) is None
            and not is_finished_or_remote(case)
        ):
            clauses: list[Phrase] = []
            if top.declared is not None and not case.has_read_kind(top.declared):
                clauses.append((unread_kinds_hint(case.state, [top.declared.kind]),))
            elif (refused := find_forbidden_kind(case.state, normalize_kind(top.ref.kind))) is not None:
                clauses.append((unread_kinds_hint(case.state, [refused]),))
            yield Finding(
                code=Code.CONTROLLER_OWNER_UNKNOWN,
                status=Effect.UNKNOWN,
                topic=Topic.NOTE,
                summary=(f"{top.problem}, so ganger does not know how many Pods it needs",),
                objects=(top.ref,),
                clauses=tuple(clauses),
                said=None if case.job.pods else next(iter(case.kube_events_about(top.uid)), None),
                not_judged=() if case.job.pods else (top.ref.kind,),
            )


class ManagedByOtherControllerCheck(Check):
    """The job's `managedBy` names another controller, and the job has no Pods in this cluster.

    The job's status tells whether it has started. With MultiKueue, ask in the worker cluster.
    """

    codes = (Code.CONTROLLER_MANAGED_ELSEWHERE,)

    def run(self, case: Case) -> Iterator[Finding]:
        managed = next(
            ((part, facts.manager) for part, facts in unfinished_job_objects(case) if facts.manager), None
        )
        if managed is None or case.job.pods or is_finished_or_remote(case):
            return
        part, manager = managed
        if runs_under_other_controller(case):
            yield Finding(
                code=Code.CONTROLLER_MANAGED_ELSEWHERE,
                status=Effect.CLEARED,
                summary=(f"{manager} manages it, and reports that it is running",),
                clauses=(("its Pods are not in this cluster",),),
                topic=Topic.NOTE,
            )
            return
        yield Finding(
            code=Code.CONTROLLER_MANAGED_ELSEWHERE,
            status=Effect.UNKNOWN,
            summary=("the managedBy field of ", part.ref, f" hands it to another controller, {manager}"),
            clauses=(
                ("MultiKueue runs its Pods in a worker cluster, so ask there",)
                if manager == MULTI_KUEUE
                else ("only that controller creates its Pods, and this cluster has none of them",),
            ),
            not_judged=("managedBy",),
        )


class MissingTemplateSourceCheck(Check):
    """The TrainingRuntime or ClusterTrainingRuntime of a TrainJob does not exist."""

    codes = ("controller.objectMissing",)

    def run(self, case: Case) -> Iterator[Finding]:
        for part, facts in unfinished_job_objects(case):
            if (ref := facts.absent) is None or part.reader is None:
                continue
            kind = next(each for each in part.reader.named_kinds if each.kind.name == ref.kind)
            # A change that adds one does not list them.
            is_known = (case.original or case).has_read_kind(kind)
            advice = ("create ", ref, ", or submit ", part.ref, " with the kind and name of one that exists")
            yield Finding(
                code=self.codes[0],
                status=Effect.BLOCKS if is_known else Effect.UNKNOWN,
                summary=(ref, " does not exist" if is_known else " was not read"),
                clauses=(("the job takes its Pod templates from that object",),),
                remedies=(Remedy(kind=Fix.CREATE_OBJECT, phrase=advice, subjects=(ref.subject,)),) * is_known,
                absent=(ref,),
            )
