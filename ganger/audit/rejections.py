"""The rejections in a log, as pages or as counts. The route, the command and `ganger.open` all ask here.

Causes and jobs need a past State for each wait, and come from an `Examiner`.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice, repeat, starmap
from typing import Final, Protocol

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.rejection_items import (
    NOT_EXAMINED,
    Rejection,
    RejectionCause,
    RejectionCount,
    RejectionCounts,
    RejectionPage,
    to_item,
)
from ganger.audit.rejections_of_period import RejectionsOfPeriod
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import first_few, nearest_name
from ganger.history.cursors import require_unpruned
from ganger.history.gaps import gap_notes
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.selection import (
    EventSelection,
    describe_log_start,
    invalid_value_error,
    parse_period,
)
from ganger.history.times.moments import log_start_time
from ganger.history.times.present import stopped_recorder_notes
from ganger.interpreting.describing.hints import FLAGS, Hint, HintWords
from ganger.interpreting.findings.finding import Outlook, Stage
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView

GROUPINGS: Final = ("reason", "namespace", "gang", "job", "cause", "stage")
STAGES: Final = (Stage.QUEUE.value, Stage.CREATION.value, Stage.SCHEDULING.value)

DEFAULT_DEADLINE_S: Final = 10
"""The time for examining rejections on a server, and for a table whose reader has not asked for causes."""

LONGEST_SERVER_DEADLINE_S: Final = 50

_MOST_EXAMINED: Final = 16_000

SNAPSHOT_NOTE: Final = (
    "This source has only the last rejection of each gang, with the time at which the cluster was read. "
    "To keep all rejections, run `ganger record`."
)
PARTIAL_NOTE: Final = "These are only the rejections of the namespaces in which you may list Pods."


@dataclass(frozen=True, kw_only=True)
class RejectionFilter(EventSelection):
    """The rejections to select. None selects all.

    `reason` is a whole reason, and `cause` a code of `why`, in upper or lower case. `stage` is one of
    `STAGES`.

    The two functions are for a reader of some namespaces. `redact` hides the names of other tenants in a
    reason before it is compared or counted, so that a filter cannot confirm a guess.
    """

    namespace: str | None = None
    reason: str | None = None
    cause: str | None = None
    stage: str | None = None
    can_see_namespace: Callable[[str], bool] | None = None
    redact: Callable[[str], str] | None = None


@dataclass(frozen=True, kw_only=True)
class Paging:
    """The part of a list to return. `after` and `before` are exclusive positions."""

    after: int = 0
    before: int | None = None
    limit: int | None = None
    newest_first: bool = False


WHOLE_LIST: Final = Paging()


class Examiner(Protocol):
    """Looks up what a rejection's events do not say."""

    notes: set[str]
    """Why some rejections were not examined."""
    codes: set[str]
    """The codes of the causes that were found so far."""

    def causes_of(self, rejections: Sequence[LoggedRejection]) -> Mapping[int, RejectionCause]: ...

    def jobs_of(self, rejections: Sequence[LoggedRejection]) -> Mapping[int, str]: ...


type _WithCause = tuple[LoggedRejection, RejectionCause | UnsetType | None]


def needs_examiner(wanted: RejectionFilter, by: str | None, *, explain: bool) -> bool:
    """Return True for a question that the events alone cannot answer."""
    return bool(wanted.cause) or by in ("cause", "job") or (explain and by is None)


def find_rejections(
    cluster: ClusterView,
    wanted: RejectionFilter,
    *,
    by: str | None = None,
    paging: Paging = WHOLE_LIST,
    examiner: Examiner | None = None,
) -> RejectionPage | RejectionCounts:
    """Return a page of rejections, or with `by` their counts. Give an `examiner` if `needs_examiner` says so.

    Raises BadRequest, NotFound for an unknown object, and Expired if the whole period was pruned.
    """
    if by is None:
        return list_rejections(cluster, wanted, paging, examiner)
    return count_rejections(cluster, wanted, by, paging, examiner)


@skipping_damage()
def list_rejections(
    cluster: ClusterView,
    wanted: RejectionFilter,
    paging: Paging = WHOLE_LIST,
    examiner: Examiner | None = None,
) -> RejectionPage:
    """Return a page of rejections. Raises as `find_rejections`."""
    step = None if paging.limit is None else paging.limit + 1
    selected = _with_causes(select_rejections(cluster, wanted, paging), wanted, examiner, step)
    items = tuple(starmap(to_item, islice(selected, paging.limit)))
    has_more = next(selected, None) is not None
    return RejectionPage(
        items=items,
        next=items[-1].position if has_more else None,
        notes=tuple(rejection_notes(cluster, wanted, examiner, is_empty=not items)),
    )


def require_no_pruned_rejections(cluster: ClusterView, wanted: RejectionFilter, paging: Paging) -> None:
    """Raise Expired if rejections after `paging.after` may have been pruned. Call it after the read."""

    def is_listed(position: int) -> bool:
        return any(select_rejections(cluster, wanted, Paging(after=position - 1, before=position + 1)))

    period = parse_period(cluster, wanted)
    require_unpruned(cluster.log, paging.after, period_after=period.after, is_listed=is_listed)


def _with_causes(
    rejections: Iterator[LoggedRejection],
    wanted: RejectionFilter,
    examiner: Examiner | None,
    step: int | None,
) -> Iterator[_WithCause]:
    """Yield the rejections that have the wanted cause, or may have it since they were not examined.

    `step` rejections are examined together, the newest first; None stands for all. If a filter by cause needs
    further steps, they grow, since each step reads its gangs' histories.
    """
    if examiner is None:
        yield from zip(rejections, repeat(UNSET))
        return
    while part := list(islice(rejections, step)):
        causes = examiner.causes_of(part)
        for rejection in part:
            cause = causes.get(rejection.position)
            if cause is None or is_wanted_cause(cause, wanted):
                yield rejection, cause
        if step is not None:
            step = min(2 * step, _MOST_EXAMINED)


@skipping_damage()
def count_rejections(
    cluster: ClusterView,
    wanted: RejectionFilter,
    by: str,
    paging: Paging = WHOLE_LIST,
    examiner: Examiner | None = None,
) -> RejectionCounts:
    """Count the rejections. A limit keeps the largest counts. Raises as `find_rejections`."""
    if by not in GROUPINGS:
        raise invalid_value_error("by", by, f"must be one of {', '.join(GROUPINGS)}")
    rejections = select_rejections(cluster, wanted, replace(paging, newest_first=False))
    cause_examiner = examiner if by == "cause" or wanted.cause else None
    known_jobs: Mapping[int, str] = {}
    if examiner is not None and cause_examiner is None:
        every = list(rejections)
        rejections, known_jobs = iter(every), examiner.jobs_of(every)
    gangs: Counter[str] = Counter()
    jobs: set[str | None] = set()
    tallies: defaultdict[str, _Tally] = defaultdict(_Tally)
    for rejection, cause in _with_causes(rejections, wanted, cause_examiner, None):
        job = cause.job if cause else known_jobs.get(rejection.position)
        gangs[rejection.gang] += 1
        jobs.add(job)
        for name in _counted_names(by, rejection, cause, job):
            tallies[name].add(rejection, cause if by == "cause" else UNSET)
    counts = [tally.to_count(name) for name, tally in tallies.items()]
    counts.sort(key=lambda count: (-count.rejections, count.name))
    return RejectionCounts(
        by=by,
        items=tuple(counts[: paging.limit]),
        rejections=gangs.total(),
        gangs=len(gangs),
        jobs=UNSET if examiner is None or None in jobs else len(jobs),
        notes=tuple(rejection_notes(cluster, wanted, examiner, is_empty=not gangs)),
    )


def _counted_names(
    by: str, rejection: LoggedRejection, cause: RejectionCause | UnsetType | None, job: str | None
) -> tuple[str, ...]:
    if cause is None:
        return (NOT_EXAMINED,)
    if cause and by == "cause":
        return (cause.code,)
    if by == "job":
        return (job or NOT_EXAMINED,)
    if by == "stage":
        return (rejection.stage.value,)
    if by == "reason":
        return rejection.reasons
    return (rejection.namespace if by == "namespace" else rejection.gang,)


class _Tally:
    """The rejections that count for one name: by gang, and if they have causes, by job."""

    def __init__(self) -> None:
        self._gangs: Counter[str] = Counter()
        self._jobs: Counter[str] = Counter()
        self._stuck: set[str] = set()
        self._examples: dict[str, Rejection] = {}

    def add(self, rejection: LoggedRejection, cause: RejectionCause | UnsetType | None) -> None:
        self._gangs[rejection.gang] += 1
        if cause:
            self._jobs[cause.job] += 1
            if cause.outlook is Outlook.STUCK:
                self._stuck.add(cause.job)
            if cause.job not in self._examples:
                self._examples[cause.job] = to_item(rejection, cause)

    def to_count(self, name: str) -> RejectionCount:
        count = RejectionCount(name=name, rejections=self._gangs.total(), gangs=len(self._gangs))
        if not self._jobs:
            return count
        [(commonest, _)] = self._jobs.most_common(1)
        return msgspec.structs.replace(
            count, jobs=len(self._jobs), stuck=len(self._stuck), example=self._examples[commonest]
        )


def select_rejections(
    cluster: ClusterView, wanted: RejectionFilter, paging: Paging
) -> Iterator[LoggedRejection]:
    period = parse_period(cluster, wanted)
    if wanted.stage and wanted.stage not in STAGES:
        raise invalid_value_error("stage", wanted.stage, f"must be one of {', '.join(STAGES)}")
    positions = range(paging.after + 1, paging.before or period.last + 1)
    reader = RejectionsOfPeriod(cluster, [wanted.stage] if wanted.stage else STAGES, period, positions)
    if wanted.object is None:
        return filter_rejections(reader.read_all(newest_first=paging.newest_first), wanted)
    rejections = reader.read_of_object(wanted.object, newest_first=paging.newest_first)
    return filter_rejections(rejections, wanted)


def rejection_of_event(cluster: ClusterView, event: StoredEvent, examiner: Examiner) -> Rejection | None:
    """Return the rejection to which an event belongs, with its cause if it could be examined."""
    period = parse_period(cluster, RejectionFilter())
    found = RejectionsOfPeriod(cluster, STAGES, period, range(1, period.last + 1)).read_of_event(event)
    return None if found is None else to_item(found, examiner.causes_of([found]).get(found.position))


def filter_rejections(
    candidates: Iterable[LoggedRejection], wanted: RejectionFilter
) -> Iterator[LoggedRejection]:
    """Yield the rejections of the wanted namespaces that have the wanted reason."""
    rejections = (each for each in candidates if is_wanted_namespace(each.namespace, wanted))
    if wanted.redact is not None:
        rejections = (_redact_reasons(each, wanted.redact) for each in rejections)
    if wanted.reason:
        reason = wanted.reason.casefold()
        rejections = (each for each in rejections if reason in map(str.casefold, each.reasons))
    return rejections


def is_wanted_namespace(namespace: str, wanted: RejectionFilter) -> bool:
    if wanted.namespace and namespace != wanted.namespace:
        return False
    return wanted.can_see_namespace is None or wanted.can_see_namespace(namespace)


def is_wanted_cause(cause: RejectionCause, wanted: RejectionFilter) -> bool:
    return not wanted.cause or cause.code.casefold() == wanted.cause.casefold()


def _redact_reasons(rejection: LoggedRejection, redact: Callable[[str], str]) -> LoggedRejection:
    reasons = sorted(set(map(redact, rejection.reasons)))
    return msgspec.structs.replace(rejection, reasons=tuple(reasons))


def rejection_notes(
    cluster: ClusterView,
    wanted: RejectionFilter,
    examiner: Examiner | None,
    *,
    is_empty: bool,
    hints: HintWords = FLAGS,
) -> Iterator[str]:
    """Yield sentences about what an answer leaves out, after its rejections were read."""
    period = parse_period(cluster, wanted)
    if examiner is not None:
        yield from sorted(examiner.notes)
    if is_empty and wanted.cause and examiner is not None and examiner.codes:
        yield f"The rejections have other causes: {', '.join(sorted(examiner.codes))}."
    if is_empty and wanted.namespace and (others := _other_namespaces(cluster, wanted)):
        yield f"Other namespaces have rejections: {first_few(others)}."
    if wanted.until and not period.last and (start := log_start_time(cluster.log)):
        yield f"The period ends at {rfc3339(period.until_us)}, before the log begins at {rfc3339(start)}."
    if is_snapshot_without_history(cluster.state):
        yield SNAPSHOT_NOTE
    if period.after < cluster.log.position_before_start():
        yield f"Earlier rejections were pruned, or not exported: {describe_log_start(cluster)}."
        if cluster.is_observed and wanted.stage != Stage.SCHEDULING:
            yield "A rejection that began earlier is listed only if it was repeated later."
    head = cluster.log.head()
    if head.position and head.at < period.since_us:
        yield f"The log ends before this period, at {rfc3339(head.at)}."
    yield from gap_notes(cluster.log, period.since_us, period.until_us, with_first_list=False)
    yield from stopped_recorder_notes(cluster, period.until_us)
    if wanted.can_see_namespace is not None and not wanted.namespace and wanted.object is None:
        yield PARTIAL_NOTE
    if wanted.reason and is_empty:
        yield "The reason must be a whole text, such as `Insufficient cpu`. Count by reason to see all texts."
    if is_empty and not (wanted.reason or wanted.cause):
        yield (
            "A job can wait without a new rejection, for example behind a scheduling gate or another job. "
            f"To list all jobs that were waiting at a time, {hints[Hint.LIST_WAITING_JOBS]}."
        )


def _other_namespaces(cluster: ClusterView, wanted: RejectionFilter) -> list[str]:
    """Return the other visible namespaces with rejections in the period, the nearest name first."""
    everywhere = select_rejections(cluster, replace(wanted, namespace=None), WHOLE_LIST)
    others = {each.namespace for each in everywhere if each.namespace != wanted.namespace}
    nearest = nearest_name(wanted.namespace or "", others)
    return sorted(others, key=lambda name: (name != nearest, name))
