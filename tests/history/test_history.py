"""Which events the history of an object has, and which of them become entries."""

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.history.history import newest_event_of, stored_events_of, to_history_entries
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, MemoryLog, composite, event_for_manifest, group, node, pod

GANG = "PodGroup/default/g"


def stored(story, store):
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    cluster.log.append_all(list(story.encode_batches()))
    cluster.refresh()
    return cluster


def attempts_in(events):
    return [event.position for event in events if event.type == "GroupAttempted"]


def attempt(story):
    """Make the attempt that is due once the backoff is over, and return its position."""
    story.append(ev.SchedulerConfigured()).wait(60)
    position = story.state.position + 1
    story.decide()
    return position


def test_history_of_a_member_has_the_attempts_of_its_gang_only_while_it_waited(sqlite_store):
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("first", cpu="9", group="g"))
    attempt(story)
    story.add(pod("late", cpu="2", group="g")).wait(60).decide()
    own = [story.state.position]
    story.append(event_for_manifest(pod("late", cpu="2", group="g", labels={"a": "b"}), "Updated"))
    own += [attempt(story), attempt(story)]
    own.append(attempt(story.add(node("m", cpu="2"))))
    assert story.state.pods["default/late"].node == "m"
    last = attempt(story)
    log = stored(story, sqlite_store).log

    assert attempts_in(stored_events_of(log, POD, "default/late")) == own
    assert attempts_in(stored_events_of(log, POD, "default/late", after=own[0], until=own[2])) == own[1:3]
    assert attempts_in(stored_events_of(log, POD, "default/late", until=last)) == own
    assert attempts_in(stored_events_of(log, POD, "default/first"))[-1] == last
    assert newest_event_of(log, "GroupAttempted", GANG, until=own[2]).position == own[2]
    assert newest_event_of(log, ("PodGroupAdded", "GroupAttempted"), GANG, until=own[2]).position == own[2]
    arrival = story.state.pods["default/late"].arrival
    assert next(stored_events_of(log, POD, "default/late", after=arrival)).position == own[0]


def test_history_of_a_pod_that_changes_its_gang_has_the_attempts_of_the_gang_that_it_was_in(sqlite_store):
    story = MemoryLog(node("n", cpu="1"), group("g", 1), group("other", 1))
    story.add(pod("moves", cpu="9", group="g"), pod("stays", cpu="9", group="g"))
    before_the_move = attempt(story)
    story.append(ev.PodUpdated(key="default/moves", group="default/other"))
    attempt(story)
    log = stored(story, sqlite_store).log

    (of_new_gang,) = attempts_in(stored_events_of(log, POD_GROUP, "default/other"))
    assert attempts_in(stored_events_of(log, POD_GROUP, "default/g", after=before_the_move)) != []
    assert attempts_in(stored_events_of(log, POD, "default/moves")) == [before_the_move, of_new_gang]


def test_history_of_a_child_group_has_the_repeated_attempts_of_its_root_while_it_took_part(sqlite_store):
    story = MemoryLog(node("n", cpu="1"), composite("tree", 1))
    for name in ("g", "other"):
        story.add(group(name, 1, parent="tree"), pod(f"{name}-0", cpu="2", group=name))
    own = [attempt(story), attempt(story)]
    assert story.events[-1].payload.same_as == own[0]
    story.append(ev.PodDeleted(key="default/g-0", uid="uid-of-g-0", group="default/g"))
    story.append(ev.PodGroupDeleted(key="default/g", uid="uid-of-g"))
    attempt(story)
    attempt(story)
    log = stored(story, sqlite_store).log

    assert attempts_in(stored_events_of(log, POD_GROUP, "default/g")) == own
    assert attempts_in(stored_events_of(log, POD_GROUP, "default/g", after=own[0])) == own[1:]


REJECTED = "pod group is unschedulable"


def verdict(name, message, **fields):
    fields = {"condition": "PodScheduled", "reason": "Unschedulable", **fields}
    return ev.VerdictObserved(
        subject=f"Pod/default/{name}",
        uid=f"uid-of-{name}",
        group="default/g",
        scheduler="default-scheduler",
        since=0,
        message=message,
        **fields,
    )


def lacks(resource):
    return f"0/1 nodes are available: 1 Insufficient {resource}."


def recorded_gang():
    story = MemoryLog().append(ev.ClusterObserved(source="test"))
    return story.add(group("g", 3), *[pod(name, group="g") for name in "abc"])


def verdict_entries(story, store, subject):
    cluster = stored(story, store)
    entries = to_history_entries(cluster.log.history(subject), subject, cluster.event, cluster)
    return [entry for entry in entries if entry.type == "VerdictObserved"]


def test_verdict_that_repeats_the_last_one_is_no_entry(sqlite_store):
    story = recorded_gang()
    first = story.state.position + 1
    for resource in ("cpu", "cpu", "memory", "cpu"):
        story.append(verdict("a", lacks(resource)))

    entries = verdict_entries(story, sqlite_store, "Pod/default/a")

    assert [entry.position - first for entry in entries] == [0, 2, 3]


@pytest.mark.parametrize(("seconds", "borrows"), [(5, True), (6, False)])
def test_verdict_without_a_cause_borrows_the_nearest_cause_of_another_member(sqlite_store, seconds, borrows):
    story = recorded_gang().append(verdict("c", lacks("memory"))).wait(60)
    story.append(verdict("b", lacks("cpu"))).wait(seconds)
    story.append(verdict("c", REJECTED), verdict("c", lacks("pods"), condition="DisruptionTarget"))
    story.append(verdict("a", REJECTED))

    (entry,) = verdict_entries(story, sqlite_store, "Pod/default/a")

    assert entry.summary.endswith(" (Pod b: Insufficient cpu)" if borrows else REJECTED)


@pytest.mark.parametrize("subject", ["Pod/default/b", GANG])
def test_no_cause_is_borrowed_by_a_verdict_that_has_one_or_in_the_history_of_the_gang(sqlite_store, subject):
    story = recorded_gang().append(verdict("a", REJECTED), verdict("b", lacks("cpu")))

    entries = verdict_entries(story, sqlite_store, subject)

    assert entries
    assert not any("(Pod " in entry.summary for entry in entries)
