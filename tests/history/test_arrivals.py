"""`why`, `queue` and the story agree: a job overtakes only if it arrived later, and not by adding a Pod."""

import pytest

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.history.timeline import build_timeline
from ganger.queue.listing import queue_listing_of
from ganger.why.outlook.past_rivals import Rivals
from support.objects.build import group, node, pod
from support.running.live_cluster import Live

WAITING = "Pod/default/big"


def member(name, **spec):
    return pod(name, cpu="1", group="other", **spec)


def owned(name, **spec):
    made = pod(name, cpu="1", **spec)
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "other", "uid": "other", "controller": True}
    made["metadata"]["ownerReferences"] = [owner]
    return made


def counts_of_overtakers(live):
    """Return how many overtakers `why`, the story and the wide queue have."""
    cluster, rivals = live.cluster, Rivals()
    build_story_page(Excerpt(cluster, Ref.parse(WAITING)), on_blockers=lambda each: rivals.merge(each.rivals))
    (row,) = queue_listing_of(cluster, cluster.state, live.clock.now(), wide=True).waiters
    return len(live.why(WAITING).overtaken_by), len(rivals.overtakers), len(row.overtaken_by)


def count_later_users_of_nodes(live):
    """Return how many jobs the chart of the wait says to have come later."""
    return sum(each.came_later for each in build_timeline(live.cluster, about=(POD, "default/big")).held)


def waiting_after(store, *earlier):
    live = Live(store).apply(node("n", cpu="4"), node("tiny", cpu="1"), pod("holder", cpu="1", node="n"))
    return live.apply(*earlier).wait(60).apply(pod("big", cpu="4")).wait(60)


ON_N = {"nodeSelector": {"kubernetes.io/hostname": "n"}}
OLDER_JOBS = {
    "running gang": ([group("other", 1), member("other-0", node="n")], [member("other-1", **ON_N)]),
    "gang on another node": ([group("other", 1), member("other-0", node="tiny")], [member("other-1")]),
    "gang without Pods": ([group("other", 1)], [member("other-1", **ON_N)]),
    "Pod before its group": ([member("other-0", **ON_N)], [group("other", 2), member("other-1", **ON_N)]),
    "running Job": ([owned("other-0", node="n")], [owned("other-1", **ON_N)]),
    "Job on another node": ([owned("other-0", node="tiny")], [owned("other-1")]),
}


@pytest.mark.parametrize(("earlier", "later"), OLDER_JOBS.values(), ids=OLDER_JOBS)
def test_an_older_job_that_adds_a_pod_has_not_overtaken(sqlite_store, earlier, later):
    live = waiting_after(sqlite_store, *earlier).apply(*later).wait(60)
    assert live.cluster.state.pods["default/other-1"].node == "n"
    assert counts_of_overtakers(live) == (0, 0, 0)
    assert count_later_users_of_nodes(live) == 0


@pytest.mark.parametrize(
    "later", [[group("other", 1), member("other-1", **ON_N)], [owned("other-1", **ON_N)]]
)
def test_a_later_job_that_starts_first_has_overtaken(sqlite_store, later):
    live = waiting_after(sqlite_store).apply(*later).wait(60)
    assert counts_of_overtakers(live) == (1, 1, 1)
    assert count_later_users_of_nodes(live) == 1


@pytest.mark.parametrize(("is_older", "expected"), [(True, (0, 0, 0)), (False, (1, 1, 0))])
def test_a_deleted_gang_keeps_its_arrival(sqlite_store, is_older, expected):
    live = waiting_after(sqlite_store, *[group("other", 1)] * is_older)
    live.apply(group("other", 1), member("other-1", **ON_N)).wait(60)
    live.delete("Pod/default/other-1", "PodGroup/default/other", grace=0).wait(60)
    assert counts_of_overtakers(live) == expected


def test_a_new_gang_with_the_name_of_an_older_gang_has_overtaken(sqlite_store):
    live = waiting_after(sqlite_store, group("other", 1)).delete("PodGroup/default/other").wait(60)
    live.apply(group("other", 1), member("other-1", **ON_N)).wait(60)
    assert counts_of_overtakers(live) == (1, 1, 1)


def test_an_older_job_that_replaces_its_only_pod_has_not_overtaken(sqlite_store):
    live = waiting_after(sqlite_store, owned("other-0", node="n"))
    live.delete("Pod/default/other-0", grace=0).apply(owned("other-1", **ON_N)).wait(60)
    assert counts_of_overtakers(live) == (0, 0, 0)
