"""Finds the jobs that were in the way during a part of a wait."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from ganger.audit.periods.examination import Examination
from ganger.audit.periods.sweep import Sweep
from ganger.domain.kube.phrase import refs_in
from ganger.domain.state.state import State
from ganger.interpreting.describing.contention import Contention, find_contested_resource
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Finding, Outlook, Stage
from ganger.interpreting.findings.shortage import Horizon, NodeShortage
from ganger.why.case.case import Case
from ganger.why.doors.audit import NodeRivals, Rivals, jobs_owning_pods


@dataclass
class Blockers:
    """`rivals` have used what the job lacked. It also waited for the jobs that its cause has `named`."""

    rivals: Rivals = field(default_factory=Rivals)
    named: dict[str, None] = field(default_factory=dict)

    @property
    def users(self) -> list[str]:
        """Return the subjects of the rivals, the longest first."""
        lengths, usage = self.rivals.lengths, self.rivals.usage
        return sorted(lengths, key=lambda job: (-lengths[job], -usage[job], job))

    @property
    def jobs(self) -> list[str]:
        """Return all subjects, the longest first. A named job was in the way all the time."""
        return list(dict.fromkeys((*self.named, *self.users)))

    def merge(self, other: Blockers) -> None:
        self.rivals.merge(other.rivals)
        self.named |= other.named


class BlockerSearch:
    """Collects the blockers on nodes, while the caller moves `sweep` through the wait."""

    def __init__(self, sweep: Sweep) -> None:
        self._sweep = sweep
        self._named: dict[str, None] = {}
        self._on_nodes: NodeRivals | None = None
        self._earlier = Rivals()

    def go_on_with(self, state: State, case: Case, found: Examination, since: int) -> None:
        """Take an examination that holds from the time `since` on. The job may then have other nodes."""
        cause = found.findings[0]
        named = dict.fromkeys(_jobs_named_by(case, cause))
        self._named |= named
        contention = None if named else _contention_of(case, cause, found.outlook)
        if self._on_nodes is not None and contention is not None and self._on_nodes.follows(contention):
            self._on_nodes.use_nodes(contention.nodes, since)
            return
        if self._on_nodes is not None:
            self._earlier.merge(self._on_nodes.result(since))
        self._on_nodes = contention and NodeRivals(case, state, self._sweep.node_uses(), contention, since)

    def result(self, until: int) -> Blockers:
        if self._on_nodes is not None:
            self._earlier.merge(self._on_nodes.result(until))
        return Blockers(self._earlier, self._named)


def rivals_at_end_of_wait(sweep: Sweep, case: Case, last: int, until: int) -> Rivals:
    """Return the rivals from `case`, which is at the position of the `sweep`, up to the position `last`.

    A period lacks the events that end it, such as the `releases` at the time `until`. Raises DamagedEvent.
    """
    state = sweep.state_at(case.state.position)
    entity = None if case.unit is None else case.unit.entity
    first = None if entity is None else find_contested_resource(case.state, entity, also_if_untried=True)
    if first is None:
        return Rivals()
    since = state.at - 1  # a release can have the time of the rejection before it
    rivals = NodeRivals(case, state, sweep.node_uses(), first, since)
    while state.position < last:
        sweep.fold_burst(last, lambda _: None)
    entity = state.queue.entities.get(first.entity)
    if entity is not None and (final := find_contested_resource(state, entity, also_if_untried=True)):
        rivals.use_nodes(first.nodes | final.nodes, since)
    return rivals.result(until)


def _jobs_named_by(case: Case, cause: Finding) -> Iterator[str]:
    """Yield the victims that the job waits for, or the jobs for which its nodes are reserved."""
    if cause.has(Trait.PREEMPTS):
        nodes = {pod.nominated for pod in case.job.pending}
        leaving = (pod for pod in case.state.bound_pods() if pod.deletion and pod.node in nodes)
        jobs = jobs_owning_pods(case, leaving)
    elif cause.code == Code.SCHEDULING_HELD_FOR_ANOTHER:
        jobs = [each for each in refs_in([cause.summary]) if each.namespace]
    else:
        return
    own = jobs_owning_pods(case, case.job.pods)
    yield from (each.subject for each in jobs if each not in own)


def _contention_of(case: Case, cause: Finding, outlook: Outlook | None) -> Contention | None:
    """Return what the job competes for; None if it would not start without the other jobs either."""
    entity = None if case.unit is None else case.unit.entity
    shortage = cause.shortage if isinstance(cause.shortage, NodeShortage) else None
    lacks_room = cause.stage is Stage.SCHEDULING and (cause.is_contention or shortage is not None)
    is_hopeless = outlook is Outlook.STUCK if shortage is None else shortage.horizon is Horizon.IF_EMPTY
    if entity is None or not lacks_room or is_hopeless:
        return None
    contention = find_contested_resource(case.state, entity, also_if_untried=True)
    if contention is None or shortage is None or not any(each.is_pinned for each in shortage.topology):
        return contention
    return contention._replace(nodes=frozenset(name for row in shortage.rows for name in row.usable))
