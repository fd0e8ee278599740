"""Why a gang lacks members: a job has not created them, or no job will ever create enough of them."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group
from ganger.interpreting.findings.finding import Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.jobs.job_view import group_named_by_templates
from ganger.interpreting.workloads.jobs.reader import JobPart
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.undeclared_kinds import job_kinds_in
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.job_edits import describe_minimum_source, lower_minimum_at_source_remedy
lazy from ganger.why.checks.runner import findings_of


def with_cause_of_missing_members(case: Case, group: Group, finding: Finding) -> Finding:
    """Add the finding of another Job that has not created its Pods of `group`, with its remedies.

    These are not tested: a copy of the cluster creates no Pods for another job.
    """
    if not case.level or case.shared is not None:
        return finding
    own = {part.ref for part in case.job.parts}
    for job in _jobs_naming_group(case, group):
        findings = () if job in own else findings_of(case.for_other_job(job))
        for cause in findings:
            if cause.is_blocking and cause.stage in (Stage.CONTROLLER, Stage.QUEUE, Stage.CREATION):
                return replace(
                    finding,
                    summary=(job, " has not created the gang's other Pods because ", *cause.summary),
                    clauses=(*cause.details, *finding.facts),
                    said=cause.said or finding.said,
                    agrees=cause.agrees,
                    remedies=tuple(replace(each, edits=()) for each in cause.remedies),
                )
    return finding


def _jobs_naming_group(case: Case, group: Group) -> Iterator[Ref]:
    """Yield the Jobs that lack Pods, and whose template puts them into `group`."""
    for manifest in case.objects(BatchJobReader.declared):
        template = (manifest.get("spec") or {}).get("template") or {}
        named = (template.get("spec") or {}).get("schedulingGroup") or {}
        job = Ref(BatchJobReader.declared.kind.name, group.namespace, manifest["metadata"]["name"])
        if named.get("podGroupName") == group.name and case.for_other_job(job).job.missing:
            yield job


def owners_of_members(case: Case) -> list[Ref]:
    """Return the jobs whose controllers have created the waiting Pods; none if a user has created one."""
    jobs = dict.fromkeys(case.job_of(pod) for pod in case.job.pending)
    return [] if any(job.kind in SCHEDULED_KINDS for job in jobs) else list(jobs)


def gang_larger_than_job(case: Case) -> Group | None:
    """Return the PodGroup whose minCount the job would not reach even with its missing Pods, if any.

    A copy may lack the other jobs of a gang, so there this must hold in the original cluster, too.
    """
    group = group_named_by_templates(case.state, case.ref.namespace, case.job.missing)
    if group is None or _count_possible_members(case, group) >= group.min_count:
        return None
    if case.forked_at is not None and not (case.original and gang_larger_than_job(case.original)):
        return None
    return None if _is_named_by_other_job(case, group) else group


def _count_possible_members(case: Case, group: Group) -> int:
    """Count the members of `group`, with the Pods that the job has yet to create."""
    job, members = case.job, case.state.members_of(group.key)
    if not job.missing:
        return members.created_count
    missing = sum(role.number for role in job.missing)
    return max(members.created_count + len(members.foreign) + missing, job.wanted or 0)


def _is_named_by_other_job(case: Case, group: Group) -> bool:
    """Whether a template of another job, of any kind, may put Pods into `group`."""
    own = {part.uid for part in case.job.parts}
    field = f'"podGroupName":"{group.name}"'.encode()
    return any(
        field in job.body and job.uid not in own and job.key.startswith(f"{group.namespace}/")
        for kind in job_kinds_in(case.state)
        for job in case.state.read_objects.get(kind, {}).values()
    )


def explain_minimum_above_job_size(case: Case, group: Group, finding: Finding) -> Finding:
    """Name the two fields that disagree if the gang's minimum exceeds the job's number of Pods."""
    job = case.job
    if not job.parts or (job.missing and gang_larger_than_job(case) is None):
        return finding
    has = _count_possible_members(case, group)
    if not 0 < has < group.min_count:
        return finding
    top = job.parts[0]
    source = describe_minimum_source(case, group)
    if not (source or group.foreign):
        source = ("minCount of ", Ref.parse(group.subject))
    field = _size_field_of(top)
    size = (f"{field} of " if field else "", top.ref, f" {'is' if field else 'wants only'} {job.wanted}")
    if source and job.wanted is not None and job.wanted < group.min_count:
        mismatch = (*source, f" is {group.min_count}, but ", *size)
        # With more members than the job wants, the two fields do not tell how many Pods are missing.
        too_few = ("unless another job joins it, the gang has too few Pods",)
        clauses = (too_few, *finding.clauses) if has == job.wanted else finding.facts
        finding = replace(finding, summary=mismatch, clauses=clauses)
    change = Remedy(kind=Fix.MATCH_SIZES, phrase=(), subjects=(group.subject,), after=str(has))
    if (lower := lower_minimum_at_source_remedy(case, change)) is None:
        return finding
    more = (f"raise {field or 'the replicas'} of ", top.ref, f" by {group.min_count - has}")
    return replace(
        finding,
        remedies=(
            replace(lower, phrase=("if no other job joins it, ", *lower.phrase)),
            Remedy(kind=Fix.MATCH_SIZES, phrase=more),
        ),
    )


def _size_field_of(job: JobPart) -> str:
    """Return the field of the job's spec that has its number of Pods; empty if no single field has it."""
    spec, roles = (job.manifest or {}).get("spec") or {}, job.facts.roles if job.facts else ()
    wanted = sum(role.number for role in roles)
    return next((each for each in ("parallelism", "completions", "replicas") if spec.get(each) == wanted), "")
