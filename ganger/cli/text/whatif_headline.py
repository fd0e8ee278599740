"""The effect of a change in one sentence, such as `Draining n1 would interrupt Job ml/train`."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from ganger.cli.text.submitted_jobs import overall_verdict_text
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.wording import by_count, count_noun, plural
from ganger.domain.objects import POD_GROUP
from ganger.interpreting.describing.figures.references import format_subject
from ganger.text.ages import format_two_units
from ganger.whatif.affected_jobs import JobDifference, largest_shift_first, notable_shift_us
from ganger.whatif.answer import ChangedObject, WhatIf
from ganger.whatif.gated_gangs import HeldOutcome
from ganger.whatif.kueue_admissions import WorkloadOutcome
from ganger.whatif.overall_result import effects_on_other_jobs
from ganger.whatif.submitted_jobs import SubmittedJob

MOST_NAMED: Final = 2
"""More jobs or objects than this are counted instead of named."""

_UNLESS_DOUBTS: Final = ", as far as ganger could check"

_DELETING: Final = "Deleting"
_ACTIONS: Final = {
    "created": "Creating",
    "configured": "Changing",
    "deleted": _DELETING,
    "terminating": _DELETING,
    "cordoned": "Cordoning",
    "drained": "Draining",
}
_STARTS: Final = "let {} start"
_MAY_AFFECT: Final = "possibly affect {}"
_PHRASES: Final = {
    "preempted": "preempt Pods of {}",
    "stops": "stop Pods of {}",
    "waits": "make {} wait",
    "unknown": _MAY_AFFECT,
    "spared": "save {} from preemption",
    "starts": _STARTS,
    "moves": "move {} to other nodes",
}
_PHRASES_FOR_POD: Final = {"preempted": "preempt {}", "stops": "stop {}"}
_LOSSES: Final = ("preempted", "stops", "waits")
_AFTER_DRAIN: Final = {
    "waits": "wait",
    "stops": "lose Pods for good",
    "moves": "restart on other nodes",
    "unknown": "possibly wait",
}


class _Effect(NamedTuple):
    """What a change does to a job. `phrase` follows "would", and has `{}` in place of the job."""

    phrase: str
    job: str
    is_loss: bool


def summary_line(found: WhatIf) -> str:
    """Return the whole answer in one line: whether the submitted jobs start, and what happens to others."""
    verdict = overall_verdict_text(found.submitted) if found.submitted else ""
    return ". ".join(filter(None, (verdict, effects_headline(effects_on_other_jobs(found)))))


def effects_headline(result: WhatIf) -> str:
    """Return what the change does to the jobs of `result`. Empty if that is unknown or moot."""
    if result.cannot_tell:
        return f"Cannot tell which jobs would be affected: {result.cannot_tell}"
    sentences = []
    change = _describe_change(result.changed_objects)
    if effects := describe_effects(result):
        sentences.append(f"{change} would {effects}{caveat_for(result.submitted)}")
        if not result.complete:
            sentences.append(
                f"The {cause_of_stop(result)} stopped the simulation, so more jobs may be affected"
            )
    elif not result.complete:
        sentences.append(
            f"No affected job was found before the {cause_of_stop(result)} stopped the simulation"
        )
    elif waiting := [_name_of(job) for job in result.jobs if _waits_either_way(job, result)]:
        noun = "other job" if result.submitted else "job"
        jobs = _titles(waiting) if len(waiting) <= MOST_NAMED else count_noun(len(waiting), "job")
        sentences.append(f"{change} would not start or stop any {noun}")
        sentences.append(f"{jobs} would wait either way")
    elif all(job.starts for job in result.submitted):
        now = " now" if result.untested_next_runs else ""
        sentences.append(
            f"No other job would be affected{now}"
            if result.submitted
            else f"{change} would not affect any job{now}"
        )
    if result.drain and result.drain.unfinished:
        sentences.append("The drain would not finish in the simulated time")
    return ". ".join(sentences)


def caveat_for(jobs: Iterable[SubmittedJob]) -> str:
    """Return the words that end a simulated result, if ganger cannot tell whether one of `jobs` starts."""
    return _UNLESS_DOUBTS if any(job.starts is None for job in jobs) else ""


def describe_effects(result: WhatIf) -> str:
    """Return the words after "would", such as `let Job ml/a start and make Job ml/b wait`; empty if none."""
    drained = [job for job in result.jobs if job.evicted]
    effects = [*_effects_on_current_jobs(result)]
    deleted = {subject for subject, action in _actions(result.changed_objects) if action == _DELETING}
    effects = [each for each in effects if each.job not in deleted] or effects
    effects += (_Effect("keep {} from starting again", run.job, is_loss=True) for run in result.next_runs)
    jobs = {job.job for job in drained} | {each.job for each in effects}
    is_named = len(jobs) <= MOST_NAMED
    clauses = [_describe_interruptions(drained, is_named=is_named)] if drained else []
    if evicted := {pod for each in result.taint_evictions for pod in each.pods}:
        clauses.append(f"evict {count_noun(len(evicted), 'Pod')}")
    by_phrase: dict[str, list[str]] = {}
    for each in sorted(effects, key=lambda each: not each.is_loss):
        by_phrase.setdefault(each.phrase, []).append(each.job)
    noun = "other job" if drained or result.submitted else "job"
    previous: set[str] = set()
    for phrase, some in by_phrase.items():
        if not is_named:
            clauses.append(phrase.format(count_noun(len(some), noun)))
        else:
            clauses.append(
                phrase.format(by_count(len(some), "it", "them") if set(some) == previous else _titles(some))
            )
        previous = set(some)
    return ", and would ".join(clauses) if drained else _join_with_and(clauses)


def cause_of_stop(result: WhatIf) -> str:
    return "damaged event" if result.damaged_at else "deadline"


def _actions(changes: Iterable[ChangedObject]) -> Iterator[tuple[str, str | None]]:
    """Yield each changed object with a word such as `Draining`."""
    for each in changes:
        if each.change != "unchanged":
            yield each.subject, _ACTIONS.get(each.change)


def _describe_change(changes: Iterable[ChangedObject]) -> str:
    """Return the subject of the sentence, such as `Draining node n1`."""
    subjects = dict(_actions(changes))
    actions, kinds = set(subjects.values()), {each.partition("/")[0] for each in subjects}
    action = actions.pop() if len(actions) == 1 else None
    if action is None or (len(subjects) > MOST_NAMED and len(kinds) > 1):
        return "The change"
    if kinds == {NODE.name}:
        if action == _ACTIONS["created"]:
            return f"Adding {count_noun(len(subjects), 'node')}"
        if len(subjects) <= MOST_NAMED:
            names = " and ".join(each.partition("/")[2] for each in subjects)
            return f"{action} {by_count(len(subjects), 'node', 'nodes')} {names}"
    if len(subjects) > MOST_NAMED:
        return f"{action} {len(subjects)} {plural(kinds.pop())}"
    return f"{action} {_titles(subjects)}"


def _describe_interruptions(drained: Sequence[JobDifference], *, is_named: bool) -> str:
    by_sequel: dict[str, list[str]] = {}
    for job in drained:
        sequel = (
            "be gone for good" if job.lost and _is_pod(job.job) else _AFTER_DRAIN.get(job.effect, "restart")
        )
        by_sequel.setdefault(sequel, []).append(job.job)
    if is_named:
        parts = (f"{_titles(jobs)}, which would then {sequel}" for sequel, jobs in by_sequel.items())
        return f"interrupt {', and '.join(parts)}"
    interrupt = f"interrupt {count_noun(len(drained), 'job')}"
    if len(by_sequel) == 1:
        return f"{interrupt}, which would then {next(iter(by_sequel))}"
    counts = [f"{len(jobs)} would {sequel}" for sequel, jobs in by_sequel.items()]
    return f"{interrupt}, of which {_join_with_and(counts)}"


def _effects_on_current_jobs(result: WhatIf) -> Iterator[_Effect]:
    """Yield all effects on the jobs that are not drained. Kueue's decision stands for all but a shift."""
    jobs = largest_shift_first(job for job in result.jobs if not job.evicted)
    yield from _shifts([job for job in jobs if notable_shift_us(job) > 0])
    yield from _shifts([job for job in jobs if notable_shift_us(job) < 0])
    for admission in result.admissions:
        own = [job for job in result.jobs if _is_workload_of(admission, job)]
        is_only_shifted = any(notable_shift_us(job) and job.effect in ("moves", "differs") for job in own)
        if not is_only_shifted and all(job in jobs for job in own):
            jobs = [job for job in jobs if job not in own]
            name = admission.job or f"Workload/{admission.workload}"
            is_loss = bool(admission.evicted) or admission.reserved is False
            yield _Effect(_admission_phrase(admission), name, is_loss)
    for job in jobs:
        for effect in job.effects or (job.effect,):  # an older server sends only one
            if phrase := _job_phrase(job, effect, result):
                yield _Effect(phrase, _name_of(job), effect in _LOSSES)
    for gang in (each for each in result.held if each.affected):
        yield _Effect(_gated_gang_phrase(gang), gang.job or gang.group, is_loss=bool(gang.room_without))


def _shifts(jobs: Sequence[JobDifference]) -> Iterator[_Effect]:
    """Yield the effects on `jobs`, whose starts shift in one direction. The first shifts most."""
    shift = notable_shift_us(jobs[0]) if jobs else 0
    span = ("up to " if len(jobs) > 1 else "") + format_two_units(abs(shift))
    phrase = f"let {{}} start {span} earlier" if shift < 0 else f"delay {{}} by {span}"
    return (_Effect(phrase, _name_of(job), is_loss=shift > 0) for job in jobs)


def _name_of(job: JobDifference) -> str:
    return f"an earlier {job.job}" if job.superseded else job.job


def _job_phrase(job: JobDifference, effect: str, result: WhatIf) -> str:
    """Return the words for one effect on a job; empty if another clause or sentence tells it."""
    if effect in ("delayed", "earlier") or (effect in ("stops", "waits") and "preempted" in job.effects):
        return ""
    if effect == "differs" and (notable_shift_us(job) or _waits_either_way(job, result)):
        return ""
    if effect == "starts" and any(job.job in cause.jobs for cause in result.waiting_by_cause):
        return "let some Pods of {} start"
    if effect == "starts" and job.start_shift_us is not None:
        return "let more Pods of {} run"
    if effect == "waits" and _waits_without_change(job, result):
        return "make more Pods of {} wait"
    if _is_pod(job.job) and effect in _PHRASES_FOR_POD:
        return _PHRASES_FOR_POD[effect]
    return _PHRASES.get(effect, "leave {} waiting" if job.waiting else "affect {}")


def _waits_either_way(job: JobDifference, result: WhatIf) -> bool:
    """Return True if the change gives a waiting job no node and takes none, though its verdict may differ."""
    is_unmoved = job.effect == "differs" and not (job.evicted or notable_shift_us(job))
    return is_unmoved and job.waiting > 0 and _waits_without_change(job, result)


def _waits_without_change(job: JobDifference, result: WhatIf) -> bool:
    own = (
        each
        for each in result.differences
        if each.entity in job.entities and each.superseded == job.superseded
    )
    return any(each.without and each.without.pods > each.without.bound for each in own)


def _admission_phrase(outcome: WorkloadOutcome) -> str:
    if outcome.evicted:
        return "make Kueue preempt {}" if outcome.preempted_by else "make Kueue evict {}"
    if outcome.reserved is False:
        return "make {} wait for quota"
    return {True: _STARTS, False: "leave {} with quota but unable to start", None: _MAY_AFFECT}[outcome.fits]


def _gated_gang_phrase(gang: HeldOutcome) -> str:
    if gang.unknown or gang.unknown_without:
        return _MAY_AFFECT
    return "free enough capacity for {}" if gang.room else "leave too little capacity for {}"


def _is_workload_of(outcome: WorkloadOutcome, job: JobDifference) -> bool:
    return job.job == outcome.job or f"{POD_GROUP}/{outcome.workload}" in job.entities


def _is_pod(subject: str) -> bool:
    return subject.startswith(f"{POD.name}/")


def _titles(subjects: Iterable[str]) -> str:
    return " and ".join(map(format_subject, subjects))


def _join_with_and(parts: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(parts[:-1]), *parts[-1:])))
