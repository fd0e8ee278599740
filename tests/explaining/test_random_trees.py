"""For random trees, `why` names a group that blocks, and its counts are those of the manifests and events."""

import re
from collections import Counter
from contextlib import closing
from typing import NamedTuple

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.store.engine import open_store
from ganger.testing.manifests import child_composite, composite, group_with_pods, node
from ganger.why.answer.folded_tree import fold_tree
from ganger.why.question import why
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.suite.rounds import rounds


class Part(NamedTuple):
    """A group. Its `members` are a number of Pods, or its groups."""

    minimum: int
    members: int | list[Part]

    @property
    def count(self):
        return self.members if isinstance(self.members, int) else len(self.members)

    @property
    def ready(self):
        return self.members if isinstance(self.members, int) else sum(each.is_ready for each in self.members)

    @property
    def is_ready(self):
        return self.ready >= self.minimum


THREE_BRANCHES = Part(3, [Part(1, 2), Part(2, [Part(2, 2), Part(2, 3)]), Part(1, [Part(1, 3)])])


def parts(depth):
    leaves = st.builds(Part, st.integers(1, 2), st.sampled_from([0, 1, 2, 2, 3]))
    return leaves if depth == 1 else leaves | composites(depth)


def composites(depth):
    return st.builds(Part, st.integers(1, 3), st.lists(parts(depth - 1), min_size=1, max_size=3))


def by_subject(part, name="t"):
    kind = "PodGroup" if isinstance(part.members, int) else "CompositePodGroup"
    yield f"{kind}/default/{name}", part
    for index, child in enumerate(() if kind == "PodGroup" else part.members):
        yield from by_subject(child, f"{name}{index}")


def manifests_of(subject, part):
    name = subject.rpartition("/")[2]
    if isinstance(part.members, int):
        return group_with_pods(name, part.minimum, [1] * part.members, parent=name[:-1])
    return [
        child_composite(name, part.minimum, parent=name[:-1]) if name[:-1] else composite(name, part.minimum)
    ]


def nodes_of(tree):
    yield tree
    for child in tree.children:
        yield from nodes_of(child)


@pytest.mark.slow
@settings(max_examples=rounds(15, full=400), deadline=None, phases=[Phase.explicit, Phase.generate])
@given(composites(4), st.integers(0, 8), st.integers(0, 100))
@example(Part(2, [Part(2, 2), Part(2, 1)]), 8, 1)
@example(Part(2, [Part(2, 2), Part(2, 2)]), 2, 1)
@example(Part(3, [Part(1, 1), Part(1, 1)]), 8, 3)
@example(Part(2, [Part(3, [Part(2, [Part(2, 0)])]), Part(2, 2), THREE_BRANCHES]), 7, 41)
def test_why_names_a_blocking_group_and_counts_each_group(tmp_path_factory, root, cpus, choice):
    groups = dict(by_subject(root))
    manifests = [each for subject, part in groups.items() for each in manifests_of(subject, part)]
    pods = [f"Pod/default/{each['metadata']['name']}" for each in manifests if each["kind"] == "Pod"]
    kind, _, key = [*groups, *pods][choice % (len(groups) + len(pods))].partition("/")
    with closing(open_store(str(tmp_path_factory.mktemp("tree") / "s.db"), create=True)) as store:
        cluster = Cluster.open(store, "default", clock=(clock := VirtualClock(VIRTUAL_START_US)))
        cluster.apply([node("n", cpu=str(cpus)), *manifests])
        Worker(cluster).advance(clock, clock.now() + 30 * SECOND)
        told = why(cluster, kind_named(kind), key)
        logged = [cluster.event(each + 1).payload for each in range(cluster.position)]
    bound = Counter(f"PodGroup/{each.group}" for each in logged if isinstance(each, ev.PodBound))
    attempts = [each for each in logged if isinstance(each, ev.GroupAttempted) and each.groups]

    assert [each.group for each in nodes_of(told.tree)] == list(groups)
    for each in nodes_of(told.tree):
        part = groups[each.group]
        assert (each.min_count, each.created) == (part.minimum, part.count)
        if isinstance(part.members, int):
            assert each.scheduled == bound[each.group]
        else:
            assert each.ready == part.ready
    shown = list(fold_tree(told).with_descendants())
    assert sum(each.alike + 1 for each in shown if each.depth == 1) + shown[0].hidden == root.count
    if pods and not bound:
        check_blocking_group(told, groups, pods, attempts, f"{kind}/{key}", cpus)


def check_blocking_group(told, groups, pods, attempts, asked, cpus):
    root, key = next(iter(groups.values())), asked.partition("/")[2]
    if told.cause is None:  # a group without Pods is in no queue
        assert not any(each.startswith(f"Pod/{key}") for each in pods)
        assert "no Pod" in told.findings[0].summary
        assert "  Tree  " in render_why(told).plain
        return
    blocker = told.cause.path[-1]
    name, part = blocker.rpartition("/")[2], groups[blocker]
    if root.is_ready:
        found = {each.group: each for each in attempts[-1].groups}
        assert all(found[each].status == "Unschedulable" for each in told.cause.path)
        assert found[blocker].scheduled < part.minimum
        own = found.get(asked)
        assert not own or own.refused_with or own.scheduled >= own.minimum or own.group in told.cause.path
        for each in nodes_of(told.tree):
            assert each.placeable in (None, found[each.group].placed, found[each.group].scheduled)
    else:
        assert not attempts
        assert not any(groups[each].is_ready for each in told.cause.path)
        assert part.count < part.minimum
    summary = told.findings[0].summary
    if told.findings[0].shortage:
        check_counted_pods(summary, root, cpus)
        return
    if "the scheduler misses the placement" in summary:
        assert fewest_pods(root) <= cpus
    else:
        assert blocker == asked or f"{blocker.partition('/')[0]} {name} " in summary
    assert f" {name} blocks: needs {part.minimum} " in render_why(told).plain


def check_counted_pods(summary, root, cpus):
    """Compare the cause with the fewest Pods that can start the tree. Each Pod requests 1 cpu."""
    needed = fewest_pods(root)
    assert needed > cpus
    if cpus == 0:
        assert summary.endswith("and no node has any")
    elif cpus == 1:
        assert summary.endswith(f" {needed} nodes with 1 cpu, and there is only 1")
    else:
        assert re.search(f" {needed} Pods .*1 cpu.* only {cpus} ", summary)


def fewest_pods(part):
    if isinstance(part.members, int):
        return part.minimum
    sizes = sorted(fewest_pods(child) for child in part.members if child.is_ready)
    return sum(sizes[: part.minimum])


def answer_for(tmp_path, kind, name, *manifests):
    with closing(open_store(str(tmp_path / "s.db"), create=True)) as store:
        cluster = Cluster.open(store, "default", clock=(clock := VirtualClock(VIRTUAL_START_US)))
        cluster.apply([node("n", cpu="4"), *manifests])
        Worker(cluster).advance(clock, clock.now() + 30 * SECOND)
        return why(cluster, kind_named(kind), f"default/{name}", budget=SearchBudget(None))


def test_a_sibling_is_told_which_group_has_scheduling_gates(tmp_path):
    group, member = group_with_pods("b", 1, [1], parent="t")
    member["spec"]["schedulingGates"] = [{"name": "example.com/hold"}]
    tree = composite("t", 2), *group_with_pods("a", 1, [1], parent="t"), group, member
    text = render_why(answer_for(tmp_path, "PodGroup", "a", *tree)).plain
    assert re.search("PodGroup b .* scheduling gate example.com/hold", text.splitlines()[0])
    assert "b blocks: needs 1 Pod, has 1, 1 with scheduling gates" in text


def test_each_cure_of_a_group_comes_before_dropping_it(tmp_path):
    tree = (
        composite("t", 2),
        *group_with_pods("a", 1, [1], parent="t"),
        *group_with_pods("b", 1, [6], parent="t"),
    )
    kinds = [each.kind for each in answer_for(tmp_path, "CompositePodGroup", "t", *tree).would_help]
    assert kinds.index("addNodes") < kinds.index("lowerMinimum")


def test_a_group_of_a_started_tree_gets_its_own_cause(tmp_path):
    sizes = {"a": (1, [1]), "b": (2, [1]), "c": (1, [4])}
    groups = (each for name, size in sizes.items() for each in group_with_pods(name, *size, parent="t"))
    told = answer_for(tmp_path, "PodGroup", "b", composite("t", 1), *groups)
    assert (told.cause.path[-1], told.findings[0].code) == ("PodGroup/default/b", "scheduling.minimum")
    assert re.findall(r"\d+", told.findings[0].summary) == ["2", "1"]


def test_the_shortest_tree_keeps_another_group_that_lacks_pods(tmp_path):
    sizes = {"a": (1, [1]), "b": (2, [1]), "c": (3, [1])}
    groups = (each for name, size in sizes.items() for each in group_with_pods(name, *size, parent="t"))
    told = answer_for(tmp_path, "CompositePodGroup", "t", composite("t", 3), *groups)
    assert [each.name for each in fold_tree(told, most=0).children] == ["b", "c"]


def test_a_tree_counts_as_fitting_only_members_that_were_tried(tmp_path):
    sizes = {"a": (1, [1]), "b": (2, [1]), "c": (1, [4])}
    groups = (each for name, size in sizes.items() for each in group_with_pods(name, *size, parent="t"))
    told = answer_for(tmp_path, "CompositePodGroup", "t", composite("t", 1), *groups)
    assert [each.counts_text for each in fold_tree(told).with_descendants()] == [
        "needs 1 group, has 3, 2 with a quorum, 1 started",
        "needs 1 Pod, has 1, 1 on nodes",
        "needs 2 Pods, has 1",
        "needs 1 Pod, has 1, 0 fit",
    ]
