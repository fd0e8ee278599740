"""A tree's history has its groups, and the pages of a history are its parts, each at the same cost."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.exporting.retention import prune
from ganger.history.excerpt import Excerpt
from ganger.questions.history_question import HistoryQuestion, read_entry_page, read_event_page
from ganger.testing.manifests import group_with_pods
from support.objects.build import composite, node, pod
from support.questions.story_world import HIGH, World
from support.running.observed import observed, recorded

TREE = Ref.parse("CompositePodGroup/default/top")
VIEWS = pytest.mark.parametrize("read", [read_event_page, read_entry_page])


@pytest.fixture
def world(sqlite_store):
    return World(sqlite_store)


def pages_of(read, cluster, ref, question, between: Callable[[], object] = lambda: None):
    while True:
        page = read(cluster, ref, question)
        yield list(page.items)
        if page.next is None:
            return
        between()
        question = replace(question, **{"before" if question.newest_first else "after": page.next})


def assert_pages_are_the_whole(cluster, ref, limit, **filters):
    """The judge is the history as it is read in one go, from its beginning."""
    for read in (read_event_page, read_entry_page):
        whole = list(read(cluster, ref, HistoryQuestion(**filters)).items)
        if read is read_event_page and not filters:
            assert whole == list(Excerpt(cluster, ref).events())
        for types in ((), tuple({each.type for each in whole[-2:]})):
            wanted = [each for each in whole if not types or each.type in types]
            for newest_first in (False, True):
                question = HistoryQuestion(limit=limit, types=types, newest_first=newest_first, **filters)
                paged = [each for page in pages_of(read, cluster, ref, question) for each in page]
                assert paged == wanted[:: -1 if newest_first else 1], (ref, question)


def reject(world, times):
    """Each Pod that leaves the node wakes the gangs that wait."""
    for _ in range(times):
        world.apply(pod("passing", cpu="1", node="n"), wait=15)
        world.delete(POD, "passing", wait=15)


def test_tree_has_the_events_of_its_groups_and_their_pods(world):
    groups = [
        *group_with_pods("x", 1, [1], parent="top"),
        *group_with_pods("y", 1, [1], parent="middle"),
        *group_with_pods("apart", 1, [0]),
    ]
    world.apply(node("n", cpu="2"), HIGH, *groups, composite("top", 2), composite("middle", 1, parent="top"))
    world.wait(10)
    world.apply(pod("urgent", cpu="2", priorityClassName=HIGH["metadata"]["name"]), wait=60)
    world.delete(POD_GROUP, "y")

    names = [b"/top", b"/middle", b"PodGroup/default/x", b"PodGroup/default/y"]
    subjects = {each: each.line.partition(b'"subjects":')[2] for each in world.cluster.log.read()}
    expected = [each for each, named in subjects.items() if any(name in named for name in names)]
    assert read_event_page(world.cluster, TREE, HistoryQuestion()).items == expected
    evictions = read_entry_page(world.cluster, TREE, HistoryQuestion(types=("PodEvicted",))).items
    assert sorted(each.summary.split()[1] for each in evictions) == ["x-0", "y-0"]
    assert_pages_are_the_whole(world.cluster, TREE, 3)


@pytest.mark.slow
@pytest.mark.parametrize("recording", ["kai/gang-lacks-gpus", "kueue/preempted"])
def test_pages_of_recorded_objects_are_the_whole_history(tmp_path, recording):
    with observed(tmp_path, recorded(recording)) as cluster:
        middle = str(cluster.log.head().position // 2)
        for kind in ("Job", "PodGroup", "Pod", "Node"):
            for subject in cluster.log.subjects_with_prefix(f"{kind}/")[-1:]:
                assert_pages_are_the_whole(cluster, Ref.parse(subject), 1)
                assert_pages_are_the_whole(cluster, Ref.parse(subject), 2, since=middle)


@VIEWS
def test_pages_follow_a_log_that_grows_and_is_pruned(world, read):
    late, *pods = group_with_pods("late", 1, [9], parent="top")
    world.apply(
        node("n", cpu="2"), *pods, composite("top", 1), *group_with_pods("x", 2, [2, 2], parent="top")
    )
    reject(world, 4)
    question, growth = HistoryQuestion(limit=2), iter([1, 1])

    paged = pages_of(read, world.cluster, TREE, question, lambda: reject(world, next(growth, 0)))
    assert [each for page in paged for each in page] == list(
        read(world.cluster, TREE, HistoryQuestion()).items
    )

    world.apply(late)
    assert read(world.cluster, TREE, question).items[0].type == "PodAdded"

    prune(world.cluster, world.cluster.log.head().position - 4)
    assert_pages_are_the_whole(world.cluster, TREE, 2)


@pytest.mark.slow
@pytest.mark.parametrize("parent", [None, "top"])
def test_a_later_page_reads_only_its_own_events(world, parent):
    tree = [composite(parent, 1)] if parent else []
    world.apply(node("n", cpu="2"), *tree, *group_with_pods("x", 2, [2, 2], parent=parent))
    reject(world, 120)
    refs = [Ref.parse(each) for each in ("PodGroup/default/x", "Pod/default/x-0", "Node/n")]
    events_read, counts = [], []
    world.cluster.log.on_read = events_read.append

    def count_and_append():
        counts.append(len(events_read))
        world.apply(node(f"tainted-{len(counts)}", cpu="0", unschedulable=True))
        events_read.clear()

    for ref in [*refs, *([TREE] if parent else [])]:
        for read in (read_event_page, read_entry_page):
            for filters in ({}, {"newest_first": True}, {"types": ("GroupAttempted", "PodAdded")}):
                counts.clear()
                question = HistoryQuestion(limit=20, **filters)
                list(pages_of(read, world.cluster, ref, question, count_and_append))
                assert len(counts) > 4
                assert max(counts[2:]) < 100, (ref, read, filters)
