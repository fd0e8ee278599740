"""The effects of a change as text: the affected jobs, without and with the change."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace
from rich.text import Text

from ganger.advising.unread_kinds import kubectl_get_advice_sentence
from ganger.cli.console import PIPE, STATUS_COLOURS, Screen
from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines, join_truncated
from ganger.cli.text.submitted_jobs import add_submitted_jobs, group_by_answer, overall_verdict_text
from ganger.cli.text.tables import add_table
from ganger.cli.text.whatif_headline import (
    MOST_NAMED,
    cause_of_stop,
    caveat_for,
    describe_effects,
    effects_headline,
)
from ganger.cli.text.whatif_totals import MOST_LISTED, add_namespace_totals, add_worst_jobs, name_in_table
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND, parse_rfc3339, truncate_to_seconds
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.objects import COMPOSITE, POD_GROUP
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.text.ages import format_two_units
from ganger.whatif.affected_jobs import (
    JobDifference,
    OutcomeDifference,
    largest_shift_first,
    notable_shift_us,
)
from ganger.whatif.answer import ComparedWithLog, WhatIf
from ganger.whatif.drain import DrainOutcome, TaintEviction
from ganger.whatif.forking.outcomes import CANNOT_TELL, EntityOutcome, UnjudgedStart
from ganger.whatif.gangs_below_minimum import BelowMinimum
from ganger.whatif.gated_gangs import HeldOutcome
from ganger.whatif.kueue_admissions import WorkloadOutcome
from ganger.whatif.overall_result import effects_on_other_jobs, kueue_outcome_of
from ganger.whatif.submitted_jobs import SubmittedJob

NO_JOB_MESSAGE = "Cannot tell whether a job would start: no job was found among the manifests of -f"

_MAX_WAITING_LINES = 5
_MAX_NEXT_RUN_LINES = 10


def render_whatif(
    whole: WhatIf, *, all_waiting: bool = False, needs_job: bool = False, screen: Screen = PIPE
) -> Text:
    """Format a what-if result as text. With `all_waiting`, name each job that still waits.

    With `needs_job`, the first line warns if the manifests contain no job.
    """
    page, result = TextLines(screen), effects_on_other_jobs(whole)
    if needs_job and not whole.submitted:
        page.add_line(NO_JOB_MESSAGE)
    _add_answer(page, whole, result)
    page.add_blank_line()
    page.add_line(("What if  ", LABEL), join_truncated(result.changes, what="changes") or "no change", hang=9)
    page.add_line(("As of    ", LABEL), _describe_simulated_period(result), hang=9)
    for label, line in _log_comparison_rows(result.recorded):
        page.add_line((label.ljust(9), LABEL), line, hang=9)
    page.add_blank_line()
    for line in kueue_admission_lines(whole, result.admissions):
        page.add_line(line, hang=4)
    if result.admissions:
        page.add_blank_line()
    if drained := [_drained_job_row(each) for each in result.jobs if each.evicted]:
        add_table(page, ("JOB", "EVICTED", "THEN"), drained, align="<<~", indent=0)
        page.add_blank_line()
    add_namespace_totals(page, result.namespaces or ())
    undrained = [job for job in result.jobs if not job.evicted]
    if result.recorded is not None and len(undrained) > MOST_LISTED:
        add_worst_jobs(page, undrained)
    else:
        _add_affected_jobs_table(page, result)
    warnings = warning_sentences(result)
    for warning in warnings:
        page.add_line(warning, hang=4)
    page.add_blank_line()
    if result.submitted and not all_waiting:
        _add_count_of_waiting_jobs(page, result)
    elif waiting := list(_still_waiting_lines(result, every=all_waiting)):
        page.add_line(("Still waiting", LABEL))
        for line in waiting:
            page.add_line(f"  {line}", hang=4)
    text = page.text()
    text.rstrip()
    return text


def _add_answer(page: TextLines, whole: WhatIf, others: WhatIf) -> None:
    """Add the answers for the submitted jobs, and the effects on `others`, which precede all remedies."""
    sections = group_by_answer(whole.submitted)
    headline = effects_headline(others)
    if len(sections) != 1:
        for line in filter(None, (overall_verdict_text(whole.submitted) if sections else "", headline)):
            page.add_line(line, hang=4)
        for jobs in sections:
            page.add_blank_line()
            add_submitted_jobs(page, jobs, _simulated_outcome_rows(jobs, whole))
        return
    jobs = sections[0]
    facts = list(_simulated_outcome_rows(jobs, whole))
    if _only_adds_starting_jobs(whole) and (own_effects := describe_effects(others)):
        add_submitted_jobs(page, jobs, facts, own_effects)
    elif headline and jobs[0].starts is False:
        add_submitted_jobs(page, jobs, [*facts, ("Other jobs", headline)])
    else:
        add_submitted_jobs(page, jobs, facts)
        page.add_blank_line()
        if headline:
            page.add_line(headline, hang=4)


def _add_count_of_waiting_jobs(page: TextLines, result: WhatIf) -> None:
    submitted = {name for job in result.submitted for name in job.names}
    jobs = {job for cause in result.waiting_by_cause for job in cause.jobs} - submitted
    if count := len(jobs or result.still_waiting):
        others, them = count_noun(count, "other job"), by_count(count, "it", "them")
        page.add_line(f"{others} would still be waiting (--all-waiting lists {them})", hang=4)


def _only_adds_starting_jobs(found: WhatIf) -> bool:
    """Return True if the effects on other jobs are certain, and come from submitted jobs that start."""
    kinds = {job.kind for job in found.submitted} | {POD_GROUP, COMPOSITE}
    is_own = bool(found.changed_objects) and all(
        each.subject.partition("/")[0] in kinds and each.change == "created" for each in found.changed_objects
    )
    return is_own and found.complete and all(job.starts for job in found.submitted)


def kueue_admission_lines(found: WhatIf, outcomes: Sequence[WorkloadOutcome]) -> list[str]:
    """Return lines on Kueue's predicted admission decision for each Workload."""
    jobs = {each.workload: each.job for each in found.admissions if each.job}
    caveat = caveat_for(found.submitted)
    return [line for outcome in outcomes for line in _describe_admission(outcome, jobs, caveat)]


def warning_sentences(found: WhatIf, *, quoting: bool = True) -> list[str]:
    """Return a what-if result's warnings and caveats; with `quoting`, they include scheduler messages."""
    return [
        *(f"{format_subject(each.job)} would wait: {each.because}" for each in found.jobs if each.because),
        *map(_describe_final_end, found.ended_for_good),
        *(_drain_notes(found.drain, found) if found.drain else ()),
        *map(_describe_gang_below_minimum, found.below_minimum),
        *map(_describe_taint_eviction, found.taint_evictions),
        *map(_describe_gated_gang, found.held),
        *(found.assumed or ()),
        *_next_run_sentences(found),
        *_unknown_outcome_notes(found, quoting=quoting),
        *_dry_run_notes(found),
    ]


def _next_run_sentences(result: WhatIf) -> Iterator[str]:
    by_cause: dict[tuple[bool, str], list[str]] = {}
    for run in result.next_runs:
        by_cause.setdefault((run.ran_once, run.because), []).append(run.job)
    causes = list(by_cause.items())
    for (ran_once, because), jobs in causes[:_MAX_NEXT_RUN_LINES]:
        names = join_truncated(map(format_subject, jobs), what="jobs")
        if ran_once:
            yield f"{names} could not start if submitted again: {because}"
        else:
            yield f"The next run of {names} could not start: {because}"
    if rest := sum(len(jobs) for _, jobs in causes[_MAX_NEXT_RUN_LINES:]):
        yield f"{count_noun(rest, 'more job')} could not start again (-o json lists all)"
    yield from (each.removesuffix(".") for each in result.untested_next_runs)


def _describe_final_end(job: str) -> str:
    if job.startswith("Pod/"):
        return f"{format_subject(job)} would be gone for good, because it has no controller to replace it"
    cause = "its backoffLimit and podFailurePolicy do not cover the lost Pods"
    return f"{format_subject(job)} would fail, because {cause}"


def _dry_run_notes(result: WhatIf) -> Iterator[str]:
    if not (dry_run := result.dry_run):
        return
    if not dry_run.asked and any(job.starts for job in result.submitted):
        yield "To have the API server check the manifests too, use --context NAME --dry-run=server"
    if dry_run.accepted:
        yield f"The API server accepts {join_truncated(dry_run.accepted, what='objects')} in a dry run"
    jobs = {job.subject for job in result.submitted}
    for name, why in dry_run.unchecked.items():
        if name not in jobs:
            yield f"Cannot tell whether the API server accepts {name}: {why}"
    for name, warnings in dry_run.warnings.items():
        yield from (f"Warning for {name}: {each}" for each in warnings if name not in jobs)


def _still_waiting_lines(result: WhatIf, *, every: bool) -> Iterator[str]:
    causes = result.waiting_by_cause
    shown = causes if every or len(causes) <= _MAX_WAITING_LINES else causes[: _MAX_WAITING_LINES - 1]
    for cause in shown:
        first, *others = cause.jobs
        yield f"{f'{len(cause.jobs)} jobs, such as ' if others else ''}{first}: {cause.because}"
        if every:
            yield from (f"  {job}" for job in others)
    if rest := {job for cause in causes[len(shown) :] for job in cause.jobs}:
        yield f"{count_noun(len(rest), 'more job')} with other causes (--all-waiting lists them)"


def _drained_job_row(job: JobDifference) -> list[Cell]:
    where = f"on {join_truncated(job.nodes, what='nodes')}"
    runs = "may fit" if job.effect == "unknown" else by_count(job.placed, "starts", "start")
    parts = (
        (job.placed, f"{runs} {where}"),
        (job.waiting, by_count(job.waiting, "waits", "wait")),
        (job.lost, f"{by_count(job.lost, 'is', 'are')} not recreated"),
    )
    then = ", ".join(f"{number} {what}" for number, what in parts if number)
    return [job.job, count_noun(job.evicted, "Pod"), then]


def _drain_notes(drain: DrainOutcome, found: WhatIf) -> Iterator[str]:
    if drain.unfinished:
        yield f"At the end of the simulation: {drain.unfinished}"
    reported = {each.group for each in found.below_minimum}
    reported.update(entity for job in found.jobs if job.lost for entity in job.entities)
    for gang in drain.below_minimum:
        if gang.group not in reported:
            yield f"{_describe_gang_below_minimum(gang)}. This lasts until its new Pods run"
    if lost := [f"Pod {each.pod}" for each in drain.evicted if not each.replaced]:
        verb = by_count(len(lost), "has", "have")
        yield f"kubectl drain needs --force, because {join_truncated(lost, what='Pods')} {verb} no controller"
    if drain.ignored:
        yield f"The drain would leave {count_noun(drain.ignored, 'DaemonSet or mirror Pod')} in place"
    if drain.unread_budgets and drain.evicted:
        yield "No PodDisruptionBudget was read. If there are any, they can stop the drain"


def _simulated_outcome_rows(jobs: Sequence[SubmittedJob], result: WhatIf) -> Iterator[tuple[str, Cell]]:
    """Yield labelled facts on jobs with one answer: the admission by Kueue, and the outcome of their Pods."""
    for job in jobs:
        admission = kueue_outcome_of(job, result)
        if admission is not None and admission.reserved:
            yield "Kueue", f"it would get {_describe_reserved_quota(admission)}{caveat_for([job])}"
        elif admission is not None and admission.reserved is False and not job.cause:
            yield "Kueue", f"it would wait for quota{caveat_for([job])}"
    names = {name for job in jobs for name in job.names}
    entities = names.union(*(each.entities for each in result.jobs if each.job in names))
    outcomes = [each.changed for each in result.differences if each.entity in entities and each.changed]
    # As for a Pod that is refused.
    outcomes = [each for each in outcomes if each.verdict != VerdictKind.DELETED]
    if not outcomes or jobs[0].starts is None:
        return
    if any(each.verdict != VerdictKind.SCHEDULED for each in outcomes):
        yield "Pods", _describe_incomplete_placement(outcomes)
    else:
        yield "Pods", _outcome_cell(outcomes[0]) if len(outcomes) == 1 else _pod_outcomes_cell(outcomes)


def _describe_incomplete_placement(outcomes: Sequence[EntityOutcome]) -> str:
    together = _merge_outcomes(outcomes)
    placed = len(together.nodes)
    total = placed + sum(each.pods - each.bound for each in outcomes)
    return ", ".join((f"{placed} of {total} would be scheduled", *_node_and_eviction_clauses(together)))


def _describe_reserved_quota(outcome: WorkloadOutcome) -> str:
    pods = count_noun(sum(outcome.counts.values()), "Pod")
    flavors = join_truncated(sorted({name for each in outcome.flavors.values() for name in each.values()}))
    return f"quota{flavors and f' of {flavors}'} in ClusterQueue {outcome.cluster_queue} for {pods}"


def _describe_admission(outcome: WorkloadOutcome, jobs: Mapping[str, str], caveat: str) -> Iterator[str]:
    def workload_title(key: str) -> str:
        return format_subject(jobs.get(key, f"Workload/{key}"))

    title = workload_title(outcome.workload)
    if outcome.preempted_by:
        preemptor = workload_title(outcome.preempted_by)
        yield f"{title} would be preempted by {preemptor} ({outcome.evicted}){caveat}"
    elif outcome.evicted:
        yield f"{title} would be evicted ({outcome.evicted})"
    if outcome.reserved is None:
        yield f"Cannot tell whether Kueue would admit {title}: {outcome.because}"
    elif outcome.reserved:
        yield f"{title} would get {_describe_reserved_quota(outcome)}{caveat}"
        fits = {True: "It would start", False: "It would not start", None: "Cannot tell whether it starts"}
        yield "  " + ": ".join(filter(None, (fits[outcome.fits], outcome.because)))
    elif not outcome.evicted:
        yield f"{title} would wait for quota{caveat}"


def _unknown_outcome_notes(result: WhatIf, *, quoting: bool) -> Iterator[str]:
    is_only_about_submitted = result.submitted and not (result.jobs or result.held or result.drain)
    if result.unread_pods and not is_only_about_submitted:
        yield "No Pods of other namespaces were read. If there are any, the nodes have less free capacity"
    if refused := [each for each in result.not_judged if each.said]:
        reasons = join_truncated(dict.fromkeys(reason for each in refused for reason in each.said))
        says = f"says: {reasons}" if quoting else "has reasons that ganger does not find"
        yield f"Cannot tell whether {_name_jobs(refused)} would start. The scheduler {says}"
    for rule in dict.fromkeys(each.rule for each in result.not_judged if each.rule):
        jobs = _name_jobs(each for each in result.not_judged if each.rule == rule)
        yield f"Cannot tell whether {jobs} would start: {rule}"
    if unread := [each for each in result.not_judged if each.unread]:
        kinds = (kind_named(name) for each in unread for name in each.unread)
        yield (
            f"Cannot tell whether {_name_jobs(unread)} would get volumes or devices. "
            f"{kubectl_get_advice_sentence(kinds)}"
        )


def _name_jobs(starts: Iterable[UnjudgedStart]) -> str:
    return join_truncated(dict.fromkeys(each.job or each.entity for each in starts))


def _describe_simulated_period(result: WhatIf) -> str:
    span_us = parse_rfc3339(result.until) - parse_rfc3339(result.fork.time)
    start = f"position {result.fork.position}"
    if parse_rfc3339(result.fork.time):  # manifests without timestamps have no time
        start = f"{truncate_to_seconds(result.fork.time)} ({start})"
    if not result.complete:
        return f"{start}, simulated for {format_two_units(span_us)} until the {cause_of_stop(result)}"
    return f"{start}, simulated for {format_two_units(span_us)}" if span_us >= SECOND else start


def _log_comparison_rows(recorded: ComparedWithLog | None) -> Iterator[tuple[str, str]]:
    """Yield labelled facts on what a simulation of the past takes from the log, and where it differs."""
    if recorded is None:
        return
    if recorded.requests:
        until = truncate_to_seconds(recorded.until.time)
        dropped = f", except for {count_noun(recorded.dropped, 'step')} that the change makes impossible"
        later = f"objects are created, changed and deleted as they really were until {until}"
        yield "Assumed", later + (dropped if recorded.dropped else "")
    if recorded.without_end:
        pods = join_truncated(recorded.without_end, what="Pods")
        yield "Assumed", f"Pods that were really preempted never finish: {pods}"
    elsewhere = [
        f"{each.pod} on {each.again or 'no node'} (really on {each.log or 'no node'})"
        for each in recorded.elsewhere
    ]
    if elsewhere:
        pods = join_truncated(elsewhere, what="Pods")
        yield "Note", f"even without the change, the simulation differs from the log: {pods}"


def _add_affected_jobs_table(page: TextLines, result: WhatIf) -> None:
    """Add a row for each affected job that is not drained. The largest shift of a start comes first."""
    jobs = largest_shift_first(job for job in result.jobs if not job.evicted)
    differences = {(each.entity, each.superseded): each for each in result.differences}
    shifts = sum(notable_shift_us(job) != 0 for job in jobs)
    is_in_headline = shifts == 1 and len(jobs) <= MOST_NAMED
    shift_column = ["STARTS"] if shifts and not is_in_headline else []
    rows: list[list[Cell]] = []
    for job in jobs:
        keys = ((entity, job.superseded) for entity in job.entities)
        if of_job := [differences[key] for key in keys if key in differences]:
            shift = [describe_start_shift(job)] if shift_column else []
            rows.append([name_in_table(job), *shift, *_compared_outcome_cells(job.job, of_job)])
    if rows:
        titles = ("OBJECT", *shift_column, "WITHOUT CHANGE", "WITH CHANGE")
        add_table(page, titles, rows, align="<<~~" if shift_column else "<~~", indent=0)
        page.add_blank_line()


def describe_start_shift(job: JobDifference) -> str:
    """Format the shift of a job's start, as in `5m earlier`; empty if it has no notable shift."""
    shift = notable_shift_us(job)
    if not shift:
        return ""
    return f"{format_two_units(abs(shift))} {'earlier' if shift < 0 else 'later'}"


def _compared_outcome_cells(job: str, differences: Sequence[OutcomeDifference]) -> tuple[Cell, Cell]:
    """Return the outcome of a job without and with the change."""
    first, *others = differences
    if not others and (first.entity.startswith(POD_GROUP) or first.entity == job):
        return _outcome_cell(first.without), _outcome_cell(first.changed)
    return (
        _pod_outcomes_cell([each.without for each in differences]),
        _pod_outcomes_cell([each.changed for each in differences]),
    )


def _pod_outcomes_cell(courses: Sequence[EntityOutcome | None]) -> Cell:
    """Return a table cell that counts a job's affected Pods by their verdict."""
    existing = [each for each in courses if each is not None]
    if not existing:
        return ("no such Pods", FAINT)
    verdicts = Counter(each.verdict for each in existing for _ in range(each.pods or 1))
    parts = [f"{count_noun(number, 'Pod')} {verdict}" for verdict, number in sorted(verdicts.items())]
    together = _merge_outcomes(existing)
    style = STATUS_COLOURS.get(together.verdict, "") if len(verdicts) == 1 else ""
    return ", ".join((*parts, *_node_and_eviction_clauses(together))), style


def _merge_outcomes(outcomes: Sequence[EntityOutcome]) -> EntityOutcome:
    """Return the first outcome, with the nodes and the lost Pods of all."""
    return replace(
        outcomes[0],
        nodes={pod: node for each in outcomes for pod, node in each.nodes.items()},
        evicted=tuple(victim for each in outcomes for victim in each.evicted),
        orphaned=tuple(orphan for each in outcomes for orphan in each.orphaned),
    )


def _outcome_cell(course: EntityOutcome | None) -> Cell:
    if course is None:
        return ("does not exist", FAINT)
    return ", ".join(_outcome_clauses(course)), STATUS_COLOURS.get(course.verdict, "")


def _outcome_clauses(course: EntityOutcome) -> Iterator[str]:
    yield "cannot tell, may fit" if course.unread else _verdict_and_wait_text(course)
    if course.bound < course.pods:
        yield f"{course.bound}/{course.pods} running"
    yield from _node_and_eviction_clauses(course)


def _node_and_eviction_clauses(course: EntityOutcome) -> Iterator[str]:
    if course.nodes:
        yield f"on {join_truncated(dict.fromkeys(course.nodes.values()), what='nodes')}"
    if course.evicted:
        preemptors = join_truncated(
            dict.fromkeys(each.preemptor_job or each.preemptor for each in course.evicted)
        )
        how = "released for" if all(each.released for each in course.evicted) else "preempted by"
        yield f"{len(course.evicted)} {how} {preemptors}"
    if ended := [each.node for each in course.orphaned if each.ended is not None]:
        yield f"{len(ended)} ended with the removal of {join_truncated(dict.fromkeys(ended), what='nodes')}"
    if left := [each.node for each in course.orphaned if each.ended is None]:
        yield f"{len(left)} still bound to the removed {join_truncated(dict.fromkeys(left), what='nodes')}"


def _verdict_and_wait_text(course: EntityOutcome) -> str:
    if course.waited_us is None:
        return course.verdict
    when = f"after {format_two_units(course.waited_us)}" if course.waited_us >= SECOND else "immediately"
    if course.verdict in (VerdictKind.SCHEDULED, VerdictKind.PARTLY_SCHEDULED, CANNOT_TELL):
        return f"{course.verdict} {when}"
    return f"Scheduled {when}, then {course.verdict}"


def _describe_gang_below_minimum(gang: BelowMinimum) -> str:
    kind, field = ("groups", "minGroupCount") if gang.group.startswith(COMPOSITE) else ("members", "minCount")
    return (
        f"{format_subject(gang.group)} would fall below its minimum ({field} {gang.minimum}), "
        f"with {gang.left} of {gang.members} {kind} left"
    )


def _describe_taint_eviction(eviction: TaintEviction) -> str:
    pods = join_truncated([f"Pod {pod}" for pod in eviction.pods], what="Pods")
    taint = f"its taint {eviction.taint}"
    return f"Not simulated: Kubernetes would evict {pods} from node {eviction.node} because of {taint}"


def _describe_gated_gang(gang: HeldOutcome) -> str:
    """Describe whether a gang that another system, such as Kueue, keeps waiting would fit on the nodes."""
    group = format_subject(gang.job or gang.group)
    without = gang.room_without or ("ganger cannot tell" if gang.unknown_without else "it would not fit")
    waits = f"{gang.system}, which is not simulated, keeps {group} waiting"
    if gang.unknown and gang.affected:
        return f"Cannot tell whether {group} would fit with the change: {gang.unknown}. Without it, {without}"
    if gang.unknown:
        return f"{waits}. Cannot tell whether it would fit: {gang.unknown}"
    if gang.room and gang.affected:
        return f"{group} would fit with the change ({gang.room}), so {gang.system} can let it start"
    if gang.affected:
        return f"{group} would not fit with the change. Without it, {without}"
    if gang.room:
        return f"{waits}. It would fit with or without the change"
    return f"{waits}. It would not fit with or without the change"
