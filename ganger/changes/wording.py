"""The sentences of `ganger changes`, which the terminal, the web page and the MCP tool share."""

from collections.abc import Container, Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.changes.items import (
    MINOR_HARMS,
    Changes,
    HurtJob,
    JobHarm,
    ListedOperation,
    SearchProgress,
)
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import format_day, needs_year
from ganger.domain.kube.wording import by_count, count_noun, first_few, plural
from ganger.why.answer.shown_changes import NOT_TESTED_MARK, change_lines

EARLIER_HEADING: Final = "Earlier changes that affected a job in this period"

_MOST_NAMES: Final = 6
_MOST_IN_HEADLINE: Final = 2
"""The headline names so many changes, and so many jobs of each."""
_SHORT_PERIOD: Final = timedelta(minutes=10)
_INCOMPLETE: Final = "the search was incomplete"

_HARM_SENTENCES: Final = {
    JobHarm.CANNOT_START: ("{} cannot start", "{} cannot start"),
    JobHarm.STOPPED: ("{} was stopped", "{} were stopped"),
    JobHarm.DELETED: ("{} was deleted before it finished", "{} were deleted before they finished"),
    JobHarm.COULD_NOT_START: ("{} could not start for a time", "{} could not start for a time"),
    JobHarm.NEXT_RUN: ("the next run of {} cannot start", "the next runs of {} cannot start"),
    JobHarm.IF_SUBMITTED_AGAIN: ("{} cannot start if submitted again", "{} cannot start if submitted again"),
    JobHarm.WAITS: ("{} has to wait", "{} have to wait"),
}
"""The sentence for one job, and for several jobs."""


class SameHarm(NamedTuple):
    """Jobs that share a line, since they have the same harm."""

    jobs: Sequence[HurtJob]

    @property
    def first(self) -> HurtJob:
        return self.jobs[0]

    @property
    def subjects(self) -> list[str]:
        return _distinct_subjects(self.jobs)

    @property
    def is_minor(self) -> bool:
        return self.first.harm in MINOR_HARMS

    def describe(self, *, names_all: bool = False) -> str:
        """Return the harm, and whether its link to the operation is untested."""
        return self.describe_harm(names_all=names_all) + ("" if self.first.tested else NOT_TESTED_MARK)

    def describe_harm(self, *, names_all: bool = False) -> str:
        """Return `ml/a, ml/b cannot start`. Of many jobs, it names the first few."""
        keys = [Ref.parse(each).key for each in self.subjects]
        sentence = by_count(len(keys), *_HARM_SENTENCES[self.first.joint_harm or self.first.harm])
        harm = sentence.format(", ".join(keys) if names_all else first_few(keys, _MOST_NAMES))
        if self.first.joint_harm is None:
            return harm
        positions = [str(each) for each in self.first.together_with]
        others = f"{by_count(len(positions), 'change', 'changes')} {first_few(positions)}"
        return f"{harm} (together with {others if positions else 'another change'})"


class Suspicion(NamedTuple):
    """A `heading` about the jobs with these `subjects`, and a line for each change that may be the cause."""

    heading: str
    subjects: Sequence[str]
    changes: Sequence[str]


def _distinct_subjects(jobs: Iterable[HurtJob]) -> list[str]:
    return list(dict.fromkeys(each.job for each in jobs))


def group_by_harm(operation: ListedOperation) -> list[SameHarm]:
    """Group the victims of an operation, the worst harm first."""
    return _by_harm(operation.hurt)


def _by_harm(hurt: Sequence[HurtJob]) -> list[SameHarm]:
    order = list(JobHarm)

    def sort_key(job: HurtJob) -> tuple[int, int, bool]:
        return order.index(job.harm), order.index(job.joint_harm or job.harm), not job.tested

    groups: dict[object, list[HurtJob]] = {}
    for job in sorted(_without_earlier_harm(hurt), key=sort_key):
        groups.setdefault((job.harm, job.tested, job.joint_harm, job.together_with), []).append(job)
    return [SameHarm(jobs) for jobs in groups.values()]


def _without_earlier_harm(hurt: Sequence[HurtJob]) -> list[HurtJob]:
    """Say only once of a job that it cannot start, with the suspects of the earlier times too."""
    present = {each.job: each for each in hurt if each.harm is JobHarm.CANNOT_START}
    others = []
    for each in hurt:
        if each.harm is JobHarm.COULD_NOT_START and (known := present.get(each.job)):
            more = (change for change in each.suspects if change not in known.suspects)
            present[each.job] = replace(known, suspects=(*known.suspects, *more))
        elif each.harm is not JobHarm.CANNOT_START:
            others.append(each)
    return [*present.values(), *others]


def _describe_with_effect(operation: ListedOperation) -> str:
    """Return `Node n1 was drained, and ml/a was stopped`. Only the worst harm is named."""
    worst = group_by_harm(operation)[0]
    named = SameHarm([each for each in worst.jobs if each.job in worst.subjects[:_MOST_IN_HEADLINE]])
    effect = named.describe()
    if more := len(_distinct_subjects(operation.hurt)) - len(named.subjects):
        effect += f" ({count_noun(more, 'more job')} {by_count(more, 'was', 'were')} affected)"
    return f"{_as_sentence(operation.summary)}, and {effect}"


def _as_sentence(words: str) -> str:
    """Capitalize the first word, unless it is a name such as `ml/train`."""
    return words[0].upper() + words[1:] if words.partition(" ")[0].isalpha() else words


def group_by_cause(operation: ListedOperation) -> list[SameHarm]:
    """Like `group_by_harm`, but the jobs of a group also share their cause and their remedy."""
    groups: dict[object, list[HurtJob]] = {}
    for number, same in enumerate(group_by_harm(operation)):
        for job in same.jobs:
            groups.setdefault((number, job.cause, job.detail, job.remedy), []).append(job)
    return [SameHarm(jobs) for jobs in groups.values()]


def in_listed_order(operations: Iterable[ListedOperation]) -> list[ListedOperation]:
    """Return the operations to list. Those are last whose victims may never be submitted again, or only wait.

    The creation of a job is left out, except in the answer about its position, which has its `changes`.
    """
    listed = (each for each in operations if each.changes or not each.is_new_job)
    return sorted(listed, key=lambda each: (_has_only(each, MINOR_HARMS), _has_only(each, {JobHarm.WAITS})))


def fold_label_edits(operations: Sequence[ListedOperation]) -> list[ListedOperation]:
    """Let the last of an author's edits of the same labels stand for all that have no victim."""
    alike: dict[object, list[ListedOperation]] = {}
    for number, each in enumerate(operations):
        key = (each.writer, each.labels) if each.labels and not each.hurt else number
        alike[key] = [*alike.pop(key, ()), each]
    return list(map(_last_for_all, alike.values()))


def _last_for_all(edits: Sequence[ListedOperation]) -> ListedOperation:
    *earlier, last = edits
    if not earlier:
        return last
    labels = f"{by_count(len(last.labels), 'label', 'labels')} {first_few(last.labels)}"
    return replace(
        last,
        summary=f"{len(edits)} edits of the {labels}, most recently: {last.summary}",
        tested=all(each.tested for each in edits),
    )


def _has_only(operation: ListedOperation, harms: Container[JobHarm]) -> bool:
    return bool(operation.hurt) and all(each.harm in harms for each in operation.hurt)


def describe_progress(progress: SearchProgress) -> str:
    """Return `it has examined 3 of 20 stopped jobs`."""
    if not progress.total:
        return f"it is reading the {progress.step}"
    return f"it has examined {progress.done:,} of {progress.total:,} {progress.step}"


class ChangesWording:
    """Words one answer. Times are in `zone`; None is the zone of this machine."""

    def __init__(self, answer: Changes, zone: tzinfo | None = UTC) -> None:
        self._answer = answer
        self._zone = zone
        self._end = self._parse(answer.until.time)

    def period(self) -> str:
        """Return `1 Jan 18:00 to 2 Jan 07:30 UTC`, or for a short period `1 Jan 18:00:05 to 18:00:30 UTC`."""
        since, until = self._parse(self._answer.since.time), self._end
        clock = "%H:%M:%S" if until - since < _SHORT_PERIOD else "%H:%M"
        year = needs_year(since, until)
        first = f"{format_day(since, year=year)} {since:{clock}}{self._zone_of(since)}"
        day = "" if since.date() == until.date() else f"{format_day(until, year=year)} "
        return f"{first} to {day}{until:{clock}} {until:%Z}"

    def period_line(self) -> str:
        return f"Period: {self.period()}."

    def headline(self) -> str:
        """Name the operations of the period that have hurt a job, or count them if there are many."""
        harmful = self._harmful()
        if not harmful:
            return f"{_as_sentence(self._result_without_victims())}."
        if len(harmful) <= _MOST_IN_HEADLINE:
            limit = [_as_sentence(_INCOMPLETE)] if self._answer.unexamined else []
            return f"{'. '.join((*map(_describe_with_effect, harmful), *limit))}."
        jobs = {job.job for each in harmful for job in each.hurt}
        affected = f"{count_noun(len(harmful), 'change')} affected {count_noun(len(jobs), 'job')}"
        return f"{self._qualified(affected)}."

    def _harmful(self) -> list[ListedOperation]:
        return [each for each in in_listed_order(self._answer.operations) if each.hurt]

    def _result_without_victims(self) -> str:
        untested = self._untested("change")
        if tested := self._tested_count():
            result = self._qualified(f"no harm found in {count_noun(tested, 'tested change')}")
            return f"{result}. {self._untested('other change')}" if untested else result
        if untested:
            return untested
        if self._answer.is_cut_short:
            return f"no change was tested {self._until_when()}"
        return self._qualified("no change found")

    def _tested_count(self) -> int:
        """Count the operations without victims that were tested."""
        answer = self._answer
        listed = sum(not each.hurt for each in answer.operations)
        return listed + answer.other_operations - answer.untested_operations

    def _untested(self, noun: str) -> str:
        count = self._answer.untested_operations
        if not count:
            return ""
        return f"{count_noun(count, noun)} {by_count(count, 'was', 'were')} {self._why_untested(count)}"

    def _why_untested(self, count: int) -> str:
        if self._answer.is_cut_short:
            return f"not fully tested {self._until_when()}"
        return f"not tested because ganger cannot simulate {by_count(count, 'its', 'their')} effect"

    def _until_when(self) -> str:
        return "before the deadline" if self._answer.progress is None else "so far"

    def when(self, operation: ListedOperation) -> str:
        """Return `2 Mar 21:02-21:20`, or only one time if the operation ended in the same minute."""
        first, last = self.time(operation.since), self.time(operation.until)
        if first == last:
            return first
        since, until = self._parse(operation.since), self._parse(operation.until)
        is_one_day = since.date() == until.date() and not (self._zone_of(since) or self._zone_of(until))
        return f"{first}-{until:%H:%M}" if is_one_day else f"{first} to {last}"

    def time(self, time: str) -> str:
        """Return `2 Mar 21:02`. The year and the zone are added where those of the period would mislead."""
        moment = self._parse(time)
        return (
            f"{format_day(moment, year=needs_year(moment, self._end))} {moment:%H:%M}{self._zone_of(moment)}"
        )

    def _zone_of(self, moment: datetime) -> str:
        """Return ` CEST` if the clocks were changed between `moment` and the end of the period."""
        return "" if moment.utcoffset() == self._end.utcoffset() else f" {moment:%Z}"

    def what(self, operation: ListedOperation) -> str:
        mark = "" if operation.tested or operation.hurt else NOT_TESTED_MARK
        if operation.taken_back is None:
            return operation.summary + mark
        return f"{operation.summary} (reverted at {self.time(operation.taken_back)}){mark}"

    def no_harm(self, operation: ListedOperation) -> str:
        """Say what is known of an operation without victims."""
        return self._qualified("no harm found") if operation.tested else self._why_untested(1)

    def suspicions(self) -> Iterator[Suspicion]:
        """Yield the jobs with untested suspects. Jobs with the same harm and suspects share an entry."""
        groups: dict[tuple[JobHarm, tuple[str, ...]], list[HurtJob]] = {}
        for job in _without_earlier_harm(self._answer.possibly_hurt):
            lines = tuple(each.describe(self.time) for each in change_lines(job.suspects))
            groups.setdefault((job.harm, lines), []).append(job)
        for (_, lines), jobs in groups.items():
            same = SameHarm(jobs)
            changes = by_count(len(lines), "this change", "these changes")
            yield Suspicion(f"{same.describe_harm()}, perhaps because of {changes}:", same.subjects, lines)

    def unexplained(self) -> str:
        """Name the stuck jobs for which no change is to blame; empty if there are none."""
        answer = self._answer
        victims = {job.job for each in answer.operations for job in each.hurt}
        unexplained = [each for each in answer.unexplained if not each.suspects]
        sentences = []
        if others := _by_harm([each for each in unexplained if each.job not in victims]):
            lead = self._no_change()
            sentences.append(f"{lead} explains why {', or why '.join(each.describe() for each in others)}.")
        hurt = _by_harm([each for each in unexplained if each.job in victims])
        sentences += (
            f"Now {each.describe()}, and ganger found no change that it would help to undo." for each in hurt
        )
        return " ".join((*self._hurt_by_other_jobs(), *sentences, *self._unrecorded_kinds()))

    def _hurt_by_other_jobs(self) -> Iterator[str]:
        """Name the jobs for whose harm only the creation of other jobs is to blame."""
        every = (*self._answer.operations, *self._answer.earlier_operations)
        listed = {(job.job, job.harm) for each in in_listed_order(every) for job in each.hurt}
        hurt = [
            job
            for each in every
            for job in each.hurt
            if job.joint_harm is None and (job.job, job.harm) not in listed
        ]
        if hurt:
            harms = ", and ".join(each.describe_harm() for each in _by_harm(hurt))
            yield f"{harms} because of other jobs, which `ganger why` names."

    def _no_change(self) -> str:
        answer = self._answer
        if answer.unexamined:
            return "No examined change"
        is_partial = answer.untested_operations or any(each.unrecorded_kinds for each in answer.unexplained)
        return "No tested change" if is_partial else "No change"

    def _unrecorded_kinds(self) -> Iterator[str]:
        jobs_by_kinds: dict[tuple[str, ...], list[str]] = {}
        for each in self._answer.unexplained:
            if each.unrecorded_kinds:
                jobs_by_kinds.setdefault(each.unrecorded_kinds, []).append(Ref.parse(each.job).key)
        for kinds, jobs in jobs_by_kinds.items():
            names = " and ".join(map(plural, kinds))
            explained = first_few(jobs, _MOST_NAMES)
            yield f"{names} were not recorded, and a change to them may explain {explained}."

    def others(self) -> str:
        """Count the operations without victims; empty if there are none, or the headline counts them."""
        if not self._harmful():
            return ""
        sentences = []
        if count := self._tested_count():
            tested = f"{count_noun(count, 'other change')} {by_count(count, 'was', 'were')} tested"
            scope = " in what was examined" if self._answer.unexamined else ""
            sentences.append(f"{tested}: no harm found{scope}.")
        if untested := self._untested("other change"):
            sentences.append(f"{untested}.")
        return " ".join(sentences)

    def limits(self) -> Iterator[str]:
        """Yield a sentence for each part that was not examined, and then the notes."""
        yield from (f"Not examined: {each}" for each in self._answer.unexamined)
        yield from (f"Note: {each}" for each in self._answer.notes)

    def _qualified(self, result: str) -> str:
        return f"{result}, but {_INCOMPLETE}" if self._answer.unexamined else result

    def _parse(self, time: str) -> datetime:
        return datetime.fromisoformat(time).astimezone(self._zone)
