"""The effects of a change as text: the affected jobs, without and with the change."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Final

from msgspec.structs import replace
from rich.text import Text

from ganger.advising.unread_kinds import how_to_read
from ganger.cli.console import PIPE, STYLES, Screen
from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines, listed
from ganger.cli.text.short_answer import remedy_lines
from ganger.cli.text.tables import add_table
from ganger.domain.describing.figures import VerdictKind
from ganger.domain.findings.finding import Effect
from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND, parse_rfc3339, truncate_to_seconds
from ganger.domain.kube.wording import by_count
from ganger.domain.state.objects import COMPOSITE, POD_GROUP
from ganger.whatif.admissions import WorkloadOutcome
from ganger.whatif.affected_jobs import JobDifference, OutcomeDifference
from ganger.whatif.drain import DrainOutcome, TaintEviction
from ganger.whatif.forking.outcomes import CANNOT_TELL, EntityOutcome
from ganger.whatif.gangs_below_minimum import BelowMinimum
from ganger.whatif.held_gangs import HeldOutcome
from ganger.whatif.start_gate import about_others, admission_of
from ganger.whatif.submitted_jobs import SubmittedJob
from ganger.whatif.whatif import ComparedWithLog, WhatIf
from ganger.why.answer.headline import distinct_remedies, rival_jobs_caveat

NO_JOB = "Cannot tell whether a job would start: no job was found among the manifests of -f"

_MOST_WAITING_LINES = 5
_EFFECTS = {
    "starts": ("starts", "start"),
    "in part": ("starts only in part", "start only in part"),
    "spared": ("is not preempted", "are not preempted"),
    "moves": ("runs on other nodes", "run on other nodes"),
    "waits": ("then waits", "then wait"),
    "stops": ("loses Pods", "lose Pods"),
    "unknown": ("may be affected", "may be affected"),
}

_MOST_REMEDIES: Final = 3


def render_whatif(
    whole: WhatIf, *, all_waiting: bool = False, needs_job: bool = False, screen: Screen = PIPE
) -> Text:
    """`whole` as text. With `all_waiting`, each job that still waits is named.

    If the question `needs_job` and there is none, the first line says so.
    """
    page, found = TextLines(screen), about_others(whole)
    if needs_job and not whole.submitted:
        page.line(NO_JOB)
    if len(whole.submitted) > 1:
        page.line(_verdict_of_all(whole.submitted))
    for job in whole.submitted:
        page.gap()
        _add_submitted(page, job, _facts(job, whole))
    page.gap()
    if effects := _effects_on_others(found):
        page.line(effects)
    page.gap()
    page.line(("What if  ", LABEL), listed(found.changes, what="changes") or "no change", hang=9)
    page.line(("Fork     ", LABEL), _fork(found), hang=9)
    for line in _log(found.recorded):
        page.line(("Log      ", LABEL), line, hang=9)
    page.gap()
    for line in admission_lines(whole, found.admissions):
        page.line(line, hang=4)
    if found.admissions:
        page.gap()
    if drained := [_drained_row(each) for each in found.jobs if each.evicted]:
        add_table(page, ("JOB", "EVICTED", "THEN"), drained, align="<<~", indent=0)
        page.gap()
    if others := list(_rows(found)):
        add_table(page, ("OBJECT", "WITHOUT CHANGE", "WITH CHANGE"), others, align="<~~", indent=0)
        page.gap()
    warnings = warnings_of(found)
    for warning in warnings:
        page.line(warning, hang=4)
    if waiting := list(_still_waiting(found, every=all_waiting)):
        if warnings:
            page.gap()
        page.line(("Still waiting", LABEL))
        for line in waiting:
            page.line(f"  {line}", hang=4)
    text = page.text()
    text.rstrip()
    return text


def admission_lines(found: WhatIf, outcomes: Sequence[WorkloadOutcome]) -> list[str]:
    """What Kueue would do with `outcomes`, which are among the admissions of `found`."""
    jobs = {each.workload: each.job for each in found.admissions if each.job}
    return [line for outcome in outcomes for line in _admission(outcome, jobs)]


def warnings_of(found: WhatIf, *, quoting: bool = True) -> list[str]:
    """What the tables do not show. Only with `quoting` do they repeat the words of a scheduler."""
    return [
        *(f"{each.job} waits: {each.because}" for each in found.jobs if each.because),
        *(_drain_notes(found.drain, found.below_minimum) if found.drain else ()),
        *map(_below_minimum, found.below_minimum),
        *map(_taint_eviction, found.taint_evictions),
        *map(_held, found.held),
        *_not_judged(found, quoting=quoting),
        *_about_dry_run(found),
    ]


def _about_dry_run(found: WhatIf) -> Iterator[str]:
    if not (dry_run := found.dry_run):
        return
    if not dry_run.asked and any(job.starts for job in found.submitted):
        yield "The API server was not asked. To ask it, use --context NAME --dry-run=server"
    if dry_run.accepted:
        yield f"The API server accepts {listed(dry_run.accepted, what='objects')} in a dry run"
    jobs = {job.subject for job in found.submitted}
    for name, why in dry_run.unchecked.items():
        if name not in jobs:
            yield f"Cannot tell whether the API server accepts {name}: {why}"
    for name, warnings in dry_run.warnings.items():
        yield from (f"Warning for {name}: {each}" for each in warnings if name not in jobs)


def _still_waiting(found: WhatIf, *, every: bool) -> Iterator[str]:
    causes = found.waiting_by_cause
    if not causes:  # a server of an earlier release does not group them
        yield from (f"{each.entity}: {each.because or each.verdict}" for each in found.still_waiting)
    shown = causes if every or len(causes) <= _MOST_WAITING_LINES else causes[: _MOST_WAITING_LINES - 1]
    for cause in shown:
        first, *others = cause.jobs
        yield f"{f'{len(cause.jobs)} jobs, such as ' if others else ''}{first}: {cause.because}"
        if every:
            yield from (f"  {job}" for job in others)
    if rest := {job for cause in causes[len(shown) :] for job in cause.jobs}:
        yield f"{_so_many(len(rest), 'more job')} for other causes; --all-waiting lists them"


def _so_many(number: int, noun: str) -> str:
    return f"{number} {by_count(number, noun, f'{noun}s')}"


def _drained_row(job: JobDifference) -> list[Cell]:
    where = f"on {listed(job.nodes, what='nodes')}"
    runs = "may fit" if job.effect == "unknown" else by_count(job.placed, "starts", "start")
    parts = (
        (job.placed, f"{runs} {where}"),
        (job.waiting, by_count(job.waiting, "waits", "wait")),
        (job.lost, f"{by_count(job.lost, 'is', 'are')} not made again"),
    )
    then = ", ".join(f"{number} {what}" for number, what in parts if number)
    return [job.job, _so_many(job.evicted, "Pod"), then]


def _drain_notes(drain: DrainOutcome, for_good: Sequence[BelowMinimum]) -> Iterator[str]:
    if drain.unfinished:
        yield f"At the end of the simulation: {drain.unfinished}"
    told = {each.group for each in for_good}
    for gang in drain.below_minimum:
        if gang.group not in told:
            yield f"{_below_minimum(gang)}. That lasts until its new Pods run"
    if lost := [f"Pod/{each.pod}" for each in drain.evicted if not each.replaced]:
        verb = by_count(len(lost), "has", "have")
        yield f"kubectl drain needs --force: {listed(lost, what='Pods')} {verb} no controller"
    if drain.ignored:
        verb = by_count(drain.ignored, "stays", "stay")
        yield f"{_so_many(drain.ignored, 'DaemonSet or mirror Pod')} {verb}"
    if drain.unread_budgets and drain.evicted:
        yield "No PodDisruptionBudget was read. If there are any, they can stop the drain"


def _facts(job: SubmittedJob, found: WhatIf) -> Iterator[tuple[str, Cell]]:
    """What the other lists of `found` say of a submitted job."""
    admission = admission_of(job, found)
    if admission is not None and admission.reserved:
        yield "Kueue", f"it would have {_quota(admission)}"
    elif admission is not None and admission.reserved is False and not job.cause:
        yield "Kueue", "it would wait for quota"
    names = job.names
    entities = names.union(*(each.entities for each in found.jobs if each.job in names))
    if any(each.startswith(POD_GROUP) for each in job.listed_as):
        entities -= {job.subject}  # a Pod that has joined a group counts there
    own = [each.changed for each in found.differences if each.entity in entities and each.changed]
    own = [each for each in own if each.verdict != VerdictKind.DELETED]  # as for a Pod that is refused
    if own and job.starts is not None:
        yield "Pods", _course(own[0]) if len(own) == 1 else _pods(own)


def _quota(outcome: WorkloadOutcome) -> str:
    pods = _so_many(sum(outcome.counts.values()), "Pod")
    flavors = listed(sorted({name for each in outcome.flavors.values() for name in each.values()}))
    return f"quota of {flavors} in ClusterQueue {outcome.cluster_queue} for {pods}"


def _admission(outcome: WorkloadOutcome, jobs: Mapping[str, str]) -> Iterator[str]:
    def named(key: str) -> str:
        return jobs.get(key, f"Workload/{key}").replace("/", " ", 1)

    title = named(outcome.workload)
    if outcome.preempted_by:
        yield f"{title} would be preempted by {named(outcome.preempted_by)} ({outcome.evicted})"
    elif outcome.evicted:
        yield f"{title} would be evicted ({outcome.evicted})"
    if outcome.reserved is None:
        yield f"Cannot tell whether Kueue would admit {title}: {outcome.because}"
    elif outcome.reserved:
        yield f"{title} would have {_quota(outcome)}"
        fits = {True: "It would start", False: "It would not start", None: "Cannot tell whether it starts"}
        yield "  " + ": ".join(filter(None, (fits[outcome.fits], outcome.because)))
    elif not outcome.evicted:
        yield f"{title} would wait for quota"


def _not_judged(found: WhatIf, *, quoting: bool) -> Iterator[str]:
    if found.unread_pods:
        yield "No Pods of other namespaces were read. If there are any, the nodes have less free capacity"
    if refused := [each for each in found.not_judged if each.said]:
        entities = listed(each.entity for each in refused)
        reasons = listed(dict.fromkeys(reason for each in refused for reason in each.said))
        says = f"says: {reasons}" if quoting else "has reasons that ganger does not find"
        yield f"Cannot tell whether {entities} would start. The scheduler {says}"
    if unread := [each for each in found.not_judged if each.unread]:
        entities = listed(each.entity for each in unread)
        kinds = (kind_named(name) for each in unread for name in each.unread)
        yield f"Cannot tell whether {entities} would get volumes or devices. {how_to_read(kinds)}"


def _fork(found: WhatIf) -> str:
    span = format_duration(parse_rfc3339(found.until) - parse_rfc3339(found.fork.time))
    fork = f"at position {found.fork.position} ({truncate_to_seconds(found.fork.time)})"
    return (
        f"{fork}, {span} simulated"
        if found.complete
        else f"{fork}, stopped by the deadline after {span} simulated"
    )


def _log(recorded: ComparedWithLog | None) -> Iterator[str]:
    """How the simulation without the change compares with the log."""
    if recorded is None:
        return
    upto = f"up to position {recorded.until.position} ({truncate_to_seconds(recorded.until.time)})"
    requests = by_count(recorded.requests, "later request", "later requests")
    yield f"{recorded.requests} {requests} repeated, {upto}"
    if recorded.dropped:
        verb = by_count(recorded.dropped, "does", "do")
        yield f"{recorded.dropped} of them {verb} not apply after the change"
    elsewhere = [
        f"{each.pod} on {each.again or 'no node'} (log: {each.log or 'no node'})"
        for each in recorded.elsewhere
    ]
    if elsewhere:
        yield f"without the change, the simulation differs from the log: {listed(elsewhere, what='Pods')}"
    if recorded.without_end:
        pods = listed(recorded.without_end, what="Pods")
        yield f"preempted in the log, so the run time is unknown and taken as unlimited: {pods}"


def _rows(found: WhatIf) -> Iterator[list[Cell]]:
    """One row for each job that was not drained."""
    job_of = {entity: job for job in found.jobs for entity in job.entities}
    by_job: dict[str, list[OutcomeDifference]] = {}
    for each in found.differences:
        job = job_of.get(each.entity)
        if job is None or not job.evicted:
            by_job.setdefault(job.job if job else each.entity, []).append(each)
    for name, own in by_job.items():
        if len(own) == 1 and own[0].entity == name:
            yield [name, _course(own[0].without), _course(own[0].changed)]
        else:
            yield [name, _pods([each.without for each in own]), _pods([each.changed for each in own])]


def _pods(courses: Sequence[EntityOutcome | None]) -> Cell:
    """The Pods of one job which differ, single or in groups, counted by verdict."""
    existing = [each for each in courses if each is not None]
    if not existing:
        return ("no such Pods", FAINT)
    verdicts = Counter(each.verdict for each in existing for _ in range(each.pods or 1))
    parts = [f"{_so_many(number, 'Pod')} {verdict}" for verdict, number in sorted(verdicts.items())]
    together = replace(
        existing[0],
        nodes={pod: node for each in existing for pod, node in each.nodes.items()},
        evicted=tuple(victim for each in existing for victim in each.evicted),
        orphaned=tuple(orphan for each in existing for orphan in each.orphaned),
    )
    style = STYLES.get(together.verdict, "") if len(verdicts) == 1 else ""
    return ", ".join((*parts, *_places(together))), style


def _course(course: EntityOutcome | None) -> Cell:
    if course is None:
        return ("does not exist", FAINT)
    return ", ".join(_descriptions(course)), STYLES.get(course.verdict, "")


def _descriptions(course: EntityOutcome) -> Iterator[str]:
    yield "cannot tell, may fit" if course.unread else _verdict_and_start(course)
    if course.bound < course.pods:
        yield f"{course.bound}/{course.pods} running"
    yield from _places(course)


def _places(course: EntityOutcome) -> Iterator[str]:
    if course.nodes:
        yield f"on {listed(dict.fromkeys(course.nodes.values()), what='nodes')}"
    if course.evicted:
        preemptors = listed(dict.fromkeys(each.preemptor for each in course.evicted))
        how = "released for" if all(each.released for each in course.evicted) else "preempted by"
        yield f"{len(course.evicted)} {how} {preemptors}"
    if ended := [each.node for each in course.orphaned if each.ended is not None]:
        yield f"{len(ended)} ended with the removal of {listed(dict.fromkeys(ended), what='nodes')}"
    if left := [each.node for each in course.orphaned if each.ended is None]:
        yield f"{len(left)} on {listed(dict.fromkeys(left), what='nodes')}, which was removed"


def _verdict_and_start(course: EntityOutcome) -> str:
    if course.waited_us is None:
        return course.verdict
    when = f"after {format_duration(course.waited_us)}" if course.waited_us >= SECOND else "immediately"
    if course.verdict in (VerdictKind.SCHEDULED, VerdictKind.PARTLY_SCHEDULED, CANNOT_TELL):
        return f"{course.verdict} {when}"
    return f"Started {when}, then {course.verdict}"


def _below_minimum(gang: BelowMinimum) -> str:
    kind, field = ("groups", "minGroupCount") if gang.group.startswith(COMPOSITE) else ("members", "minCount")
    verb = by_count(gang.left, "is", "are")
    return (
        f"{gang.group} falls below its minimum: {gang.left} of {gang.members} {kind} {verb} left, "
        f"{field} is {gang.minimum}"
    )


def _taint_eviction(eviction: TaintEviction) -> str:
    pods = listed([f"Pod/{pod}" for pod in eviction.pods], what="Pods")
    taint = f"its taint {eviction.taint}"
    return f"Not simulated: Kubernetes would evict {pods} from Node/{eviction.node} because of {taint}"


def _held(gang: HeldOutcome) -> str:
    """Whether there is room for a gang whose system decides when it may have Pods."""
    without = gang.room_without or ("ganger cannot tell" if gang.unknown_without else "there is no room")
    waits = f"Not simulated: {gang.system} keeps {gang.group} waiting"
    if gang.unknown and gang.affected:
        return f"Cannot tell whether {gang.group} fits with the change: {gang.unknown}. Without it, {without}"
    if gang.unknown:
        return f"{waits}. Cannot tell whether it fits: {gang.unknown}"
    if gang.room and gang.affected:
        return f"There is room for {gang.group} with the change: {gang.room}. {gang.system} can let it start"
    if gang.affected:
        return f"There is no room for {gang.group} with the change. Without it, {without}"
    room = "There is room for it" if gang.room else "There is no room for it"
    return f"{waits}. {room} with and without the change"


def summary_of(found: WhatIf) -> str:
    """The answer in one line."""
    verdict = _verdict_of_all(found.submitted) if found.submitted else ""
    return ". ".join(filter(None, (verdict, _effects_on_others(about_others(found)))))


def _effects_on_others(found: WhatIf) -> str:
    parts = []
    other = "other " if found.submitted else ""
    drained = [job for job in found.jobs if job.evicted]
    if drained:
        parts.append(f"The drain stops Pods of {_so_many(len(drained), 'job')}{_effects(drained, found)}")
    if found.drain and found.drain.unfinished:
        parts.append("The drain has not ended")
    others = [job for job in found.jobs if not job.evicted]
    differ = len(others if found.jobs else found.differences) + sum(gang.affected for gang in found.held)
    compared = (found.compared_jobs or found.compared) + len(found.held)
    if found.admissions:
        parts.append(f"{_so_many(len(found.admissions), f'{other}Workload')} of Kueue affected")
    elif differ:
        jobs = _so_many(differ, "other job") if drained or other else f"{differ} of {compared} jobs"
        parts.append(f"{jobs} affected{_effects(others, found)}")
    elif not drained and all(job.starts is not None for job in found.submitted):
        otherwise = " otherwise" if found.taint_evictions else ""
        parts.append(f"No {other}jobs affected{otherwise}")
    if not found.complete:
        parts.append("The deadline stopped the simulation, so more can follow")
    return ". ".join(parts)


def _effects(jobs: Sequence[JobDifference], found: WhatIf) -> str:
    """`: 1 starts, 2 then wait`, or nothing."""
    waiting = {job for cause in found.waiting_by_cause for job in cause.jobs}
    counts = Counter(
        "in part" if job.effect == "starts" and job.job in waiting else job.effect for job in jobs
    )
    told = [
        f"{counts[each]} {by_count(counts[each], *words)}" for each, words in _EFFECTS.items() if counts[each]
    ]
    return f": {', '.join(told)}" if told else ""


def _verdict_of_all(jobs: Sequence[SubmittedJob]) -> str:
    """The first line of the answer. There is at least one job."""
    if len(jobs) == 1:
        return _verdict(jobs[0])
    whole = f"of {len(jobs)} submitted jobs"
    if stopped := sum(job.starts is False for job in jobs):
        return f"{stopped} {whole} would not start"
    if unknown := sum(job.starts is None for job in jobs):
        return f"Cannot tell whether {unknown} {whole} would start"
    return f"All {len(jobs)} submitted jobs would start"


def _add_submitted(page: TextLines, job: SubmittedJob, facts: Iterable[tuple[str, Cell]]) -> None:
    """Add the verdict of `job`, its causes, further `facts` with their labels, and its remedies."""
    page.line(_verdict(job), hang=4)
    causes = [each for each in job.findings if each.status is not Effect.UNKNOWN]
    rows: list[tuple[str, Cell]] = [("Because", clause) for each in causes[:1] for clause in each.clauses]
    rows += [("After that", line) for each in causes[1:] for line in (each.summary, *each.clauses)]
    rows += facts
    rows += [("Warning", sentence) for sentence in job.warnings]
    rows += [("Assumed", sentence) for sentence in job.assumed]
    rows += [("Cannot tell", each.summary) for each in job.findings if each.status is Effect.UNKNOWN]
    remedies = distinct_remedies(job.would_help)
    shown = [each for each in remedies if each.level == 1][:_MOST_REMEDIES]
    rows += [("Would help", line) for each in shown for line in remedy_lines(each, page.fact_width)]
    if job.would_help_cut_off:
        rows.append(("Would help", f"the search{' for more' if remedies else ''} reached its limit"))
    rows += [("Note", note) for note in filter(None, [rival_jobs_caveat(shown)])]
    if len(remedies) > len(shown):
        rows.append(("More", f"-o json has all {len(remedies)} changes that would help"))
    for label, lines in groupby(rows, itemgetter(0)):
        for index, (_, line) in enumerate(lines):
            page.labelled("" if index else label, line)


def _verdict(job: SubmittedJob) -> str:
    title = f"{job.kind} {job.namespace}/{job.name}"
    if job.starts is None:
        return f"Cannot tell whether {title} would start: {job.not_judged}"
    if job.starts:
        return f"{title} would start"
    return f"{title} would not start{f': {job.cause}' if job.cause else ''}"
