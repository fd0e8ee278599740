"""An explained rejection says what `why` says at the position that it names, in each page and count."""

from collections import Counter
from contextlib import closing
from itertools import groupby
from random import Random

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

import ganger
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import Paging, RejectionFilter, find_rejections
from ganger.domain.events import SchedulerConfigured
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.kinds import NODE, POD, kind_named
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.why.question import why
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, group, node, pod
from support.paths import DATA, REPO
from support.questions.creating import spec_of, thing
from support.running.advising import Advising, bound, refused
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds
from support.week.refused_jobs import play_refusals

FILES = [
    *(REPO / f"examples/incidents/{name}.jsonl" for name in ("ran-yesterday", "slow-to-end", "part-too-big")),
    *(
        REPO / f"examples/clusters/{name}.json"
        for name in ("native", "scheduler-plugins", "kueue", "no-pods")
    ),
    *(
        DATA / f"recordings/{name}.jsonl"
        for name in (
            "mixed-reasons",
            "basic-partial",
            "extra-member-waits",
            "composite-rejected",
            "clusters/foreign/jobset/no-room-for-one",
            "clusters/foreign/kueue/not-admitted-quota",
            "clusters/foreign/volcano/gang-lacks-gpus",
        )
    ),
]


def play(log, random):
    """Return a cluster in which gangs wait while nodes come, go and are cordoned, and a name is reused.

    Only empty nodes go, since the rejections of a gang do not show that a rival has lost a member and stalls.
    """
    clock = VirtualClock(VIRTUAL_START_US)
    log.append([encode_event_for_append(SchedulerConfigured(retry="byClock"), actor="test")], at=clock.now())
    cluster = Cluster.open(log.store, log.stream, clock=clock)
    cluster.apply([node(f"n{index}", cpu="4") for index in range(3)])
    for number in range(8):
        size = random.randint(2, 3)
        if number < 4:
            name = f"g{number}"
            members = [
                pod(f"{name}-{each}", cpu="4", group=name, restartPolicy="Never") for each in range(size)
            ]
            cluster.apply([group(name, size), *members])
        elif "default/single" in cluster.state.pods:
            cluster.delete([(POD, "default/single")], grace=0)
        else:
            cluster.apply([pod("single", cpu=random.choice("49"), restartPolicy="Never")])
        name = f"n{random.randrange(4)}"
        is_empty = all(each.node != name for each in cluster.state.pods.values())
        if name in cluster.state.node_records and is_empty and random.random() < 0.3:
            cluster.delete([(NODE, name)])
        else:
            cluster.apply([node(name, cpu="4") | {"spec": {"unschedulable": random.random() < 0.4}}])
        Worker(cluster).advance(clock, clock.now() + random.randint(5, 25) * SECOND)
    return cluster


def ask(cluster, by=None, paging=None, **wanted):
    examiner = WaitExaminer(cluster)
    return find_rejections(
        cluster, RejectionFilter(**wanted), by=by, paging=paging or Paging(), examiner=examiner
    )


def why_at(cluster, gang, position):
    ref = Ref.parse(gang)
    return why(cluster, kind_named(ref.kind), ref.key, position=position)


def assert_is_headline(cause, answer):
    main = answer.findings[0]
    assert (cause.code, cause.outlook, cause.summary) == (main.code, answer.outlook or None, main.summary)
    assert cause.detail in main.text


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("is_pruned", [False, True], ids=["whole", "pruned"])
@settings(max_examples=rounds(2, full=30), phases=[Phase.explicit, Phase.generate])  # seeds do not shrink
@given(seed=st.integers(0))
@example(seed=483002)  # first all nodes are cordoned, then only some
@example(seed=172)  # between two attempts, the room is free for a gang that is ahead
@example(seed=2164044)  # a cordon is lifted and set again between two attempts
def test_causes_agree_with_why_in_all_pages_and_counts(new_log, is_pruned, seed):
    random = Random(seed)
    cluster = play(new_log(), random)
    if is_pruned:
        prune(cluster, cluster.position // 2)
    items = ask(cluster).items
    waits = {}
    for item in items:
        waits.setdefault((item.gang, item.cause), []).append(item)
        assert item.cause.outlook == why_at(cluster, item.gang, item.position).outlook
    assert 0 < len(waits) < len(items)
    for (gang, cause), rejections in waits.items():
        assert cause.position <= rejections[0].position
        assert_is_headline(cause, why_at(cluster, gang, cause.position))

    assert_is_same_in_all_pages_and_counts(cluster, items, random)


def assert_is_same_in_all_pages_and_counts(cluster, items, random):
    index = random.randrange(len(items))
    position = items[index].position
    assert ask(cluster, since=str(position), paging=Paging(limit=3)).items == items[index : index + 3]
    older = Paging(before=position, limit=3, newest_first=True)
    assert ask(cluster, paging=older).items == items[:index][::-1][:3]
    code = items[index].cause.code
    assert list(ask(cluster, cause=code).items) == [each for each in items if each.cause.code == code]
    for by, field in (("cause", "code"), ("job", "job")):
        counts = {count.name: count.rejections for count in ask(cluster, by).items}
        assert counts == Counter(getattr(each.cause, field) for each in items)

    rows = WaitExaminer(cluster).newest_waits(RejectionFilter(), before=position, until=cluster.position)
    folded = [(each[-1], len(each), each[0].time) for each in waits_in(cluster, items)]
    assert list(rows) == sorted(
        (row for row in folded if row[0].position < position), key=lambda row: -row[0].position
    )


def waits_in(cluster, items):
    """Yield the rejections in a row of each gang that have one cause.

    A start or a deletion ends such a row. So does a change of a node after which `why` has another cause,
    even if the gang is not tried before the first cause returns.
    """
    events = list(cluster.log.read(items[0].position))
    last_at = {each.at: each.position for each in events}
    after_node_changes = {last_at[each.at] for each in events if each.type.startswith("Node")}

    def key_of(item):
        earlier = cluster.log.history(item.gang, until=item.position)
        ends = sum(each.type in ("PodBound", "PodDeleted") for each in earlier)
        return item.gang, ends, item.cause.code, item.cause.outlook

    def cause_at(gang, position):
        answer = why_at(cluster, gang, position)
        return answer.findings[0].code, answer.outlook, bool(answer.findings[0].shortage)

    def has_other_cause_between(earlier, later):
        positions = (each for each in after_node_changes if earlier.position < each < later.position)
        return any(cause_at(later.gang, each) != cause_at(later.gang, later.position) for each in positions)

    for _, (first, *others) in groupby(sorted(items, key=lambda item: item.gang), key_of):
        wait = [first]
        for item in others:
            if has_other_cause_between(wait[-1], item):
                yield wait
                wait = []
            wait.append(item)
        yield wait


def record_jobs_without_groups(log, random):
    """Return a record in which the Pods of two Jobs come and go, while their busy nodes shrink and grow.

    The scheduler's words do not show these operations.
    """

    def pool_node(pool, cpu):
        return node(pool, cpu=cpu, labels={"pool": pool})

    def worker(pool, number):
        manifest = pod(f"job-{pool}-{number}", cpu="4", nodeSelector={"pool": pool}, restartPolicy="Never")
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": f"job-{pool}", "uid": pool}
        manifest["metadata"]["ownerReferences"] = [owner | {"controller": True}]
        return manifest

    record = Advising(log.store, *(pool_node(pool, "4") for pool in "ab"), stream=log.stream)
    for pool in "ab":
        rival = bound(pod(f"rival-{pool}", cpu="2", restartPolicy="Never"), pool)
        record.see(rival | {"status": {"phase": "Running"}})
    pending = [worker(pool, number) for pool in "ab" for number in range(2)]
    for number in range(2, 6):
        record.see(node(f"other-{number}", labels={"pool": "other"}))
        pending.append(worker(random.choice("ab"), number))
        record.see(pending[-1])
        message = (
            f"0/{number + 1} nodes are available: 1 Insufficient cpu, "
            f"{number} node(s) didn't match Pod's node affinity/selector."
        )
        record.see(*(refused(each, message) for each in pending), after_us=60 * SECOND)
        record.write([{"type": "DELETED", "object": pending.pop(random.randrange(len(pending)))}])
        record.see(pool_node(random.choice("ab"), random.choice("334")))
    return record.cluster


@pytest.mark.slow(ci_one_in=2)
@settings(max_examples=rounds(1, full=20), phases=[Phase.generate])
@given(seed=st.integers(0))
def test_pods_of_a_job_share_a_cause_until_an_operation_changes_it(new_log, seed):
    random = Random(seed)
    cluster = record_jobs_without_groups(new_log(), random)
    items = ask(cluster).items
    for item in items:
        answer = why_at(cluster, item.gang, item.position)
        assert (item.cause.code, item.cause.outlook) == (answer.findings[0].code, answer.outlook)
    assert find_rejections(cluster, RejectionFilter(), examiner=WaitExaminer(cluster, 3600)).items == items
    assert len({each.cause for each in items}) < len({(each.gang, each.cause) for each in items})
    assert_is_same_in_all_pages_and_counts(cluster, items, random)


def test_a_new_cause_is_found_while_no_node_is_usable(sqlite_store):
    def pool_node(name, pool, *, is_cordoned):
        return node(name, labels={"pool": pool}) | {"spec": {"unschedulable": is_cordoned}}

    def rejected(cordoned, minute):
        message = (
            f"0/3 nodes are available: {3 - cordoned} node(s) didn't match Pod's node affinity/selector, "
            f"{cordoned} node(s) were unschedulable."
        )
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
        condition["lastTransitionTime"] = f"2026-01-01T00:{minute}:00Z"
        return waiting | {"status": {"conditions": [condition]}}

    waiting = thing("Pod", "p", spec=spec_of({"cpu": "1"}, nodeSelector={"pool": "a"}))
    others = pool_node("n1", "b", is_cordoned=True), pool_node("n2", "b", is_cordoned=False)
    record = Advising(sqlite_store, pool_node("n0", "a", is_cordoned=True), *others, waiting)
    for each in (rejected(2, minute=10), pool_node("n0", "b", is_cordoned=False), rejected(1, minute=20)):
        record.see(each, after_us=10 * SECOND)
    first, last = ask(record.cluster).items
    assert (first.cause.code, last.cause.code) == ("scheduling.cordons", "scheduling.affinity")
    answer = why_at(record.cluster, last.gang, last.position)
    assert_is_headline(last.cause, answer)


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_causes_in_a_file_agree_with_the_whole_answer_of_why(file):
    with ganger.open(file) as cluster:
        items = cluster.rejections(explain=True).items
        assert items
        for item in items:
            assert_is_headline(item.cause, cluster.why(item.cause.object, at=item.cause.position))
    # The first code is that of the middle of a list, the second that of the middle of a burst.
    early = [
        each.position for each in items if each.cause.code in ("scheduling.minimum", "scheduling.fitsNow")
    ]
    # That record has the verdict on a spare Pod before the bindings, while the gang still waits.
    assert early == ([11] if file.stem == "extra-member-waits" else [])


@pytest.mark.parametrize("seed", range(rounds(1, full=10)))
def test_causes_of_queues_and_the_api_server_agree_with_why_in_each_period(tmp_path, seed):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        play_refusals(store, Random(seed), steps=16)
    with ganger.open(tmp_path / "log.db") as cluster:
        items = cluster.rejections(explain=True).items
        assert {item.stage for item in items} == {"queue", "creation"}
        for item in items:
            assert_is_headline(item.cause, cluster.why(item.cause.object, at=item.cause.position, deadline=0))
            assert item.cause.job.startswith("Job/team/")
        standing = cluster.rejections(since=cluster.state.position, explain=True).items
        assert standing == tuple(item for item in items if item.until is None)
