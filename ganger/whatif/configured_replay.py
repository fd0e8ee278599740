"""`replay --config`: finds the first decision in which the two forks of `whatif --config` part."""

from collections.abc import Callable
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.periods.victims import whole_job_of
from ganger.domain.errors import BadRequest
from ganger.domain.kube.times import LATEST, rfc3339, rfc3339_micro
from ganger.history.times.decisions import start_of_decision
from ganger.history.times.moments import Moment, as_start_of_period, resolve_moment
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.store.skipped_damage import skipping_damage
from ganger.whatif.changed_forks import ForkedLog, first_moment_to_configure, fork_twice, react_to_change
from ganger.whatif.forking.decisions import DecisionComparison, ForkDecision
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.simulation import Simulation
from ganger.whatif.whatif import Change, assumptions_about_configuration
from ganger.worker.cluster_view import ClusterView

_NOT_SCHEDULED_BY_GANGER: Final = (
    "another scheduler made the decisions of this cluster, so ganger cannot repeat them. To simulate ganger"
    " with this configuration in its place, use `whatif --config`"
)


class DecisionDifference(WhatIfPart, frozen=True, kw_only=True):
    """The first decision that a configuration changes."""

    entity: str
    """The subject of the single Pod or the root group that it is about."""
    job: str
    """The subject of that entity's job."""
    time: str
    """The simulated time of the decision, in RFC 3339."""
    position: int
    """The last position of the log at that time."""
    without: ForkDecision | None
    """The decision under the log's own configuration. None if the entity is not tried at that time."""
    changed: ForkDecision | None = msgspec.field(name="with")
    """The same under the given configuration."""


class ConfiguredReplay(WhatIfPart, frozen=True, kw_only=True, tag=True, tag_field="kind"):
    """What a replay under another configuration found."""

    same: bool
    """Whether the replay is complete, and no decision differs."""
    complete: bool
    """False if a damaged event stopped the replay before it found a difference."""
    fork: LogMoment
    """The moment after which the configuration applies."""
    until: str
    """The simulated time up to which the decisions were compared, in RFC 3339."""
    decisions: int
    """How many decisions that bind, evict, nominate or hold were the same."""
    difference: DecisionDifference | None = None
    """The first decision that differs, or None."""
    assumed: tuple[str, ...] | UnsetType = UNSET
    """Sentences about how the configuration was applied. Left out if there are none."""


@skipping_damage()
def replay_with_configuration(
    parent: ClusterView,
    configure: Change,
    *,
    after: Moment | None = None,
    until: int | None = None,
    is_late: Callable[[], bool] = lambda: False,
    on_progress: Callable[[int], None] = lambda _: None,
) -> ConfiguredReplay:
    """Compare the decisions `after` a moment, or else all, up to the time `until`, or until nothing is due.

    `on_progress` gets a position of the log. Raises BadRequest for the record of another scheduler or an
    empty period, Expired for the future, and any error of `configure`.
    """
    if parent.state.is_observe_only:
        raise BadRequest(_NOT_SCHEDULED_BY_GANGER)
    first = first_moment_to_configure(parent)
    forked = fork_twice(parent, max(after or first, first))
    if until is not None and until < forked.moment.now:
        raise BadRequest(f"the period ends before the configuration applies, at {rfc3339(forked.moment.now)}")
    without, changed = forked.forks
    comparison = DecisionComparison(without, changed)
    outcomes = configure(changed.cluster)
    drain = react_to_change(forked.forks, outcomes, is_late).drain

    def should_end() -> bool:
        on_progress(without.requests.next_position or forked.head.position)
        return comparison.finds_difference_before(without.clock.now()) or is_late()

    end = Simulation(parent, forked.forks, drain, should_end).run(
        forked.head, until or _last_time(parent, forked)
    )
    if end.is_in_time:
        comparison.finds_difference_before(LATEST)
    difference = None
    if (parting := comparison.parting) is not None:
        position = max(parent.log.position_at(parting.time), forked.moment.position)
        tried = changed if parting.without is None else without
        difference = DecisionDifference(
            entity=parting.entity,
            job=whole_job_of(tried.cluster, parting.entity, tried.cluster.position),
            time=rfc3339_micro(parting.time),
            position=position,
            without=parting.without,
            changed=parting.changed,
        )
    complete = difference is not None or (end.is_in_time and end.damage is None)
    return ConfiguredReplay(
        same=complete and difference is None,
        complete=complete,
        fork=LogMoment(position=forked.moment.position, time=rfc3339_micro(forked.moment.now)),
        until=rfc3339_micro(without.clock.now() if parting is None else parting.time),
        decisions=comparison.equal,
        difference=difference,
        assumed=tuple(assumptions_about_configuration(outcomes, changed)) or UNSET,
    )


def moment_before_period(cluster: ClusterView, text: str | None, since: Moment | None) -> Moment | None:
    """Return the moment before the decisions from `since` on, which the user has written as `text`."""
    if since is None or text is None or not text.isdecimal():
        return as_start_of_period(cluster, text, since)
    first = start_of_decision(cluster.log, since.position) or since.position
    return resolve_moment(cluster, str(max(first - 1, cluster.log.position_before_start())))


def _last_time(parent: ClusterView, forked: ForkedLog) -> int | None:
    """Return when to end a simulation that would retry by the clock for ever; None if it comes to rest."""
    configurations = (parent.state.config, *(fork.state.config for fork in forked.forks))
    backoffs = [each.max_backoff_us for each in configurations if each.retry == "byClock"]
    return max(forked.head.at, forked.moment.now) + max(backoffs) if backoffs else None
