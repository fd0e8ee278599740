"""The queues of all systems as one tree, and the part of it that a reader asks for and may see."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.errors import NotFound
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.state import State
from ganger.history.gaps import asking_about_moment, describe_gaps_at
from ganger.interpreting.workloads.read_scope import forbidden_resources
from ganger.quota.listing import QueuesOfSystem, QuotaJob, QuotaListing, QuotaQueue
from ganger.worker.cluster_view import ClusterView
lazy from ganger.quota.gang_queues import kai_queues, volcano_queues
lazy from ganger.quota.kueue import kueue_queues

_QUEUE_KINDS: Final = (
    "ClusterQueue.kueue.x-k8s.io",
    "Queue.scheduling.volcano.sh",
    "Queue.scheduling.run.ai",
)


def has_queues(state: State) -> bool:
    """Return True if a queue of Kueue, Volcano or KAI was read."""
    return any(state.read_objects.get(kind) for kind in _QUEUE_KINDS)


def build_quota_listing(cluster: ClusterView, state: State, now: int) -> QuotaListing:
    """Return all queues at `now` (microseconds), unredacted. `filter_listing` hides names from a user."""
    with asking_about_moment(cluster):
        systems = _queues_by_system(cluster, state, now)
        not_watched = describe_gaps_at(cluster, now, state)
    queues = [queue for system in systems for queue in system.queues]
    notes = [note for system in systems for note in system.notes]
    if not queues and not notes:
        notes.append(_no_queues_note(state))
    return QuotaListing(
        position=state.position,
        time=rfc3339_micro(now),
        queues=tuple(_in_tree_order(queues)),
        notes=tuple(notes),
        not_watched=not_watched or UNSET,
    )


def filter_listing(
    listing: QuotaListing, *, sees: Callable[[str], bool] | None = None, queue: str | None = None
) -> QuotaListing:
    """Restrict the listing to what a user may see, and optionally to one queue's branch of the tree.

    A user gets the queues that their namespaces use, and the ancestors of these, with the names of other
    users' jobs removed. `sees=None` allows all namespaces. The callback `sees` can block, so hold no lock.
    Raises NotFound if no visible queue is named `queue`.
    """
    queues, notes = listing.queues, listing.notes
    if sees is not None:
        own = [each for each in queues if any(sees(f"Namespace/{name}") for name in each.namespaces)]
        queues = tuple(_redact_hidden_namespaces(each, sees) for each in _with_ancestors(own, queues))
        if listing.queues and not queues:
            notes = ("Your namespaces use none of the queues that were read.", *notes)
    if queue is not None:
        below: dict[object, QuotaQueue] = {}
        for each in queues:
            if each.name == queue or each.parent_identity in below:
                below[each.identity] = each
        if not below:
            raise NotFound(f'queue or cohort "{queue}" not found', name=queue, kind="Queue")
        queues = tuple(_with_ancestors(below.values(), queues))
    return replace(listing, queues=queues, notes=notes)


def _queues_by_system(cluster: ClusterView, state: State, now: int) -> list[QueuesOfSystem]:
    if state.observed is None:
        return []
    return [
        kueue_queues(cluster, state, now),
        *(each(state, cluster.manifests_at) for each in (volcano_queues, kai_queues)),
    ]


def _no_queues_note(state: State) -> str:
    if state.observed is None:
        return "This cluster is simulated, so it has no queues of Kueue, Volcano or KAI."
    advice = "" if forbidden_resources(state) else " `ganger dump-command` prints how to save them, too."
    return f"No queue of Kueue, Volcano or KAI was read.{advice}"


def _in_tree_order(queues: Sequence[QuotaQueue]) -> Iterator[QuotaQueue]:
    """Yield the queues depth-first, parents first. Those in or below a parent cycle come last."""
    by_place = {
        each.identity: each for each in sorted(queues, key=lambda each: (each.system, each.name, each.kind))
    }
    children: dict[object, list[QuotaQueue]] = {}
    for each in by_place.values():
        children.setdefault(each.parent_identity if each.parent_identity in by_place else None, []).append(
            each
        )
    parents = [each for each in by_place.values() if each.identity in children]
    ahead = [*children.get(None, ()), *parents][::-1]
    while ahead:
        if (queue := by_place.pop(ahead.pop().identity, None)) is not None:
            yield queue
            ahead += reversed(children.get(queue.identity, ()))


def _with_ancestors(some: Iterable[QuotaQueue], every: Sequence[QuotaQueue]) -> list[QuotaQueue]:
    """Return the selected queues plus their ancestors, in the order of the full list."""
    above = {each.identity: each.parent_identity for each in every}
    included = set()
    for queue in some:
        place: tuple[str, str, str] | None = queue.identity
        while place is not None and place not in included:
            included.add(place)
            place = above.get(place)
    return [each for each in every if each.identity in included]


def _redact_hidden_namespaces(queue: QuotaQueue, sees: Callable[[str], bool]) -> QuotaQueue:
    def redact_jobs(jobs: Iterable[QuotaJob]) -> tuple[QuotaJob, ...]:
        return tuple(each if each.job and sees(each.job) else replace(each, job=None) for each in jobs)

    namespaces = tuple(name for name in queue.namespaces if sees(f"Namespace/{name}"))
    return replace(
        queue, holders=redact_jobs(queue.holders), waiters=redact_jobs(queue.waiters), namespaces=namespaces
    )
