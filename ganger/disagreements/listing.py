"""The disagreements of a log: advice that differs, unless the scheduler may have seen another State."""

from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain, takewhile

import msgspec
from msgspec import UNSET, UnsetType

from ganger.advising.adviser import advice_digest
from ganger.advising.logged_advice import decode_advice
from ganger.advising.scheduler_verdicts import find_scheduler_refusal, refusal_messages
from ganger.advising.shadow_scheduler import ATTEMPT_WINDOW_US, ShadowScheduler
from ganger.advising.unmodelled_reasons import unmodelled_reasons_for_pods
from ganger.disagreements.minimal_manifests import Manifest
from ganger.disagreements.smallest_example import smallest_example
from ganger.domain.errors import BadRequest
from ganger.domain.events import ALL_ADVICE, DIFFERING_ADVICE, DIFFERS, Advised, PodDeleted
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.gaps import damage_notes
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.advice import advice_if_binding_is_unfit
from ganger.interpreting.describing.event_summaries import describe_advice
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.errors import DamagedEvent
from ganger.store.skipped_damage import left_out_if_unreadable, skipping_damage
from ganger.trial.dry_run_scheduler import DryRunScheduler
from ganger.trial.trial import Trial
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import first_state
from ganger.worker.object_views import record_of


class SchedulerDisagreement(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One case in which ganger and a cluster's scheduler decide differently."""

    position: int
    """The log position whose state ganger's decision is based on."""
    at: str
    """The time of the disagreement, in RFC 3339."""
    entity: str
    outcome: str
    """ganger's result: `wouldStart` or `wouldNotBind`."""
    scheduler: str
    """The name of the cluster's scheduler."""
    said: str
    """What that scheduler said or did, in words."""
    finding: str
    """What ganger finds, in words."""
    manifests: tuple[Manifest, ...]
    """Objects that reproduce ganger's result in an empty cluster."""
    note: str
    """If there are no `manifests`, the reason."""


class DisagreementList(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The cases in which ganger and a cluster's scheduler decide differently."""

    items: tuple[SchedulerDisagreement, ...]
    """The disagreements, the newest first."""
    explained: int
    """How many other differences are explained by the state shortly before or after them."""
    more: bool
    """Whether the limit left out older differences."""
    notes: tuple[str, ...] | UnsetType = UNSET
    """What the answer lacks because the log is damaged. Left out if it lacks nothing."""


@skipping_damage()
def find_disagreements(
    cluster: ClusterView,
    *,
    since: Moment | None = None,
    until: Moment | None = None,
    entity: str | None = None,
    limit: int,
) -> DisagreementList:
    """Return up to `limit` cases in which ganger and the cluster's scheduler decided differently.

    Raises BadRequest if ganger is the scheduler of the cluster.
    """
    cluster.refresh()
    if not cluster.is_observed:
        raise BadRequest(
            f"cluster {cluster.log.stream!r} has no other scheduler to compare with: use a cluster of"
            " `ganger record`, or `ganger disagreements` with -f or --context"
        )
    first = max(cluster.log.position_before_start(), 0 if since is None else since.position)
    last = cluster.position if until is None else until.position
    items: list[SchedulerDisagreement] = []
    explained = 0
    has_more = False
    for advice in _decisions_unlike_scheduler(cluster, first, last):
        if entity not in (None, advice.entity) or (since is not None and advice.at < since.now):
            continue
        if len(items) == limit:
            has_more = True
            break
        with left_out_if_unreadable():
            if (found := _confirmed_disagreement(cluster, advice)) is None:
                explained += 1
            else:
                items.append(found)
    return DisagreementList(
        items=tuple(items), explained=explained, more=has_more, notes=damage_notes() or UNSET
    )


def _decisions_unlike_scheduler(cluster: ClusterView, first: int, last: int) -> Iterator[Advised]:
    """Yield ganger's decisions that differ from the scheduler's between two positions, newest first.

    If no recorder has logged them, they are computed now.
    """
    found: Iterable[Advised]
    if _was_written_by_recorder(cluster):
        logged = cluster.log.history(DIFFERING_ADVICE, after=first, newest_first=True)
        found = chain(map(decode_advice, logged), _disagreements_before_prune(cluster, first))
    else:
        made = {
            advice_digest(each): each
            for each in _replay_shadow_scheduler(cluster)
            if each.agreement == DIFFERS
        }
        found = sorted(made.values(), key=lambda advice: -advice.snapshot)
    return (advice for advice in found if first <= advice.snapshot <= last)


def _disagreements_before_prune(cluster: ClusterView, first: int) -> Iterator[Advised]:
    """Yield disagreements from the pruned part of the log that still apply to its oldest State."""
    begins = cluster.log.position_before_start()
    if first > begins:
        return
    logged = map(decode_advice, cluster.log.history(DIFFERING_ADVICE))
    entities = {advice.entity for advice in takewhile(lambda advice: advice.snapshot < begins, logged)}
    if entities:
        again = map(
            ShadowScheduler(cluster, first_state(cluster.log)).advise_on_listed_refusal, sorted(entities)
        )
        yield from (advice for advice in again if advice is not None and advice.agreement == DIFFERS)


def _was_written_by_recorder(cluster: ClusterView) -> bool:
    """Return True if `ganger record` wrote the log, and False if it was imported from files."""
    observed = cluster.state.observed
    if observed is not None and observed.source == "watch" and observed.cluster:
        return True
    return any(cluster.log.history(ALL_ADVICE, limit=1))


def _replay_shadow_scheduler(cluster: ClusterView) -> Iterator[Advised]:
    if is_snapshot_without_history(cluster.state):
        scheduler = ShadowScheduler(cluster, cluster.state_at(cluster.position))
        yield from filter(None, map(scheduler.advise_on_listed_refusal, scheduler.refused_entity_names()))
        return
    scheduler = ShadowScheduler(cluster, first_state(cluster.log))
    while True:
        try:
            yield from filter(None, scheduler.advise_on_events(cluster.read_events(scheduler.state.position)))
            return
        except DamagedEvent as damage:
            resume = partial(ShadowScheduler, cluster)
            scheduler = cluster.resume_after(damage, resume, scheduler.state.position)


def _confirmed_disagreement(cluster: ClusterView, advice: Advised) -> SchedulerDisagreement | None:
    """Return the disagreement with the scheduler; None if states just before or after explain it."""
    state = cluster.state_at(advice.snapshot)
    words = (_confirm_disputed_refusal if advice.binding is None else _confirm_disputed_binding)(
        cluster, state, advice
    )
    if words is None:
        return None
    manifests, note = smallest_example(cluster, state, advice)
    return SchedulerDisagreement(
        position=advice.snapshot,
        at=rfc3339(advice.at),
        entity=advice.entity,
        outcome=advice.outcome,
        scheduler=words[0],
        said=words[1],
        finding=describe_advice(advice),
        manifests=manifests,
        note=note,
    )


def _confirm_disputed_refusal(cluster: ClusterView, state: State, advice: Advised) -> tuple[str, str] | None:
    """Return the scheduler's name and message for a job that it refused and ganger would start.

    None if ganger also refuses on a state that the scheduler may have seen, or if a later message of the same
    attempt gives a reason that ganger does not model.
    """
    record = record_of(state, *advice.entity.split("/", 1))
    assert isinstance(record, Pod | Group)
    refusal = find_scheduler_refusal(cluster, state, record)
    if refusal is None:
        return None
    later = state if advice.listed else _state_at_time(cluster, advice.at + ATTEMPT_WINDOW_US)
    pods = [state.pods[place.pod] for place in advice.places]
    if unmodelled_reasons_for_pods(state, pods, refusal_messages(cluster, later, record)):
        return None
    soon = state if advice.listed else _state_at_time(cluster, advice.at + SECOND)
    if DryRunScheduler(cluster, advice.entity, advice.at).confirms_refusal(
        soon, refusal, listed=advice.listed
    ):
        return None
    return refusal.words.scheduler, refusal.words.message


def _confirm_disputed_binding(cluster: ClusterView, state: State, advice: Advised) -> tuple[str, str] | None:
    """Return the scheduler's name and `bound it to …`; None if the Pod fit a second earlier or later.

    A node can change while a binding is on its way, and bindings arrive in another order than they were
    decided in.
    """
    assert advice.binding is not None
    pod, node = state.pods[advice.binding.pod], advice.binding.node
    for at in (advice.at - SECOND, advice.at + SECOND):
        other = _state_at_time(cluster, at)
        if (same := other.pods.get(pod.key)) is not None:
            other = Trial(cluster, other, 0).apply_events([PodDeleted(key=same.key, uid=same.uid)]).state
        if node in other.node_records and advice_if_binding_is_unfit(other, pod, node, at) is None:
            return None
    return pod.spec.scheduler, f"bound it to {node}"


def _state_at_time(cluster: ClusterView, at: int) -> State:
    return cluster.state_at(cluster.log.position_at(at))
