"""A fork of a record repeats what users asked for, not what followed from the record's own scheduler."""

from typing import Any

import pytest

from ganger.cli.text.whatif import render_whatif
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.times.moments import Moment
from ganger.store.engine import Store
from ganger.whatif.forking.forks import create_forks, run_forks_in_lockstep
from ganger.whatif.remedy_simulation import RemedySimulator
from ganger.whatif.whatif import Change, whatif
from ganger.why.help_cache import HelpCache, HelpQuestion
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, Manifest, composite, group, node, pod
from support.running.advising import Advising, bound, refused


def _with_meta(manifest: Manifest, **metadata: Any) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], **metadata}}


def _job_pod(name: str, uid: str = "first", job: str = "job", cpu: str = "8", **fields: Any) -> Manifest:
    owner = {"kind": "Job", "name": job, "uid": job, "controller": True}
    finalizers = ["batch.kubernetes.io/job-tracking"]
    return _with_meta(pod(name, cpu=cpu, **fields), uid=uid, ownerReferences=[owner], finalizers=finalizers)


def _in_phase(manifest: Manifest, phase: str) -> Manifest:
    return {**bound(manifest, "n1"), "status": {"phase": phase}}


def _no_change(_: Cluster) -> list[RequestOutcome]:
    return []


def _add_node(fork: Cluster) -> list[RequestOutcome]:
    return fork.apply([node("extra")])


def _drop_node(fork: Cluster) -> list[RequestOutcome]:
    return fork.delete([(NODE, "n1")])


class Record(Advising):
    """A record of the node `n1`. Times are in seconds after its first list, where forks begin."""

    def __init__(self, store: Store, *listed: Manifest) -> None:
        super().__init__(store, node("n1"), *listed)
        self.begin = Moment(self.cluster.position, VIRTUAL_START_US)

    def at(self, second: int, *objects: Manifest, change: str = "MODIFIED") -> None:
        self.clock.advance_to(VIRTUAL_START_US + second * SECOND)
        self.write({"type": change, "object": each} for each in objects)

    def run(self, manifest: Manifest, begin: int, end: int, phase: str = "Succeeded") -> None:
        self.at(begin, _in_phase(manifest, "Running"))
        self.at(end, _in_phase(manifest, phase))

    def evict(self, second: int, victim: Manifest, reason: str = "PreemptionByScheduler") -> None:
        """It takes five seconds to shut down."""
        condition = {"type": "DisruptionTarget", "status": "True", "reason": reason}
        ends = rfc3339(VIRTUAL_START_US + (second + 30) * SECOND)
        victim = _with_meta(bound(victim, "n1"), deletionTimestamp=ends, deletionGracePeriodSeconds=30)
        self.at(second, {**victim, "status": {"phase": "Running", "conditions": [condition]}})
        self.at(second + 5, _in_phase(victim, "Failed"))
        self.at(second + 5, victim, change="DELETED")

    def fork(self, change: Change, second: int) -> dict[str, str]:
        """The phase of each Pod in a fork at that time, and its groups."""
        (fork,) = create_forks(self.cluster, self.begin, 1, head=self.cluster.position)
        change(fork.cluster)
        run_forks_in_lockstep([fork], until=VIRTUAL_START_US + second * SECOND)
        groups = (*fork.state.groups.values(), *fork.state.groups_of_kind("CompositePodGroup").values())
        return {each.name: each.phase for each in fork.state.pods.values()} | {
            each.name: "exists" for each in groups
        }

    def text(self, change: Change) -> str:
        return " ".join(render_whatif(whatif(self.cluster, change, at=self.begin)).plain.split())


ETL, BOSS = _job_pod("etl"), pod("boss", cpu="8", priority=100)


def _preempted(store: Store, victim: Manifest, *listed: Manifest) -> Record:
    night = Record(store, *listed, _in_phase(victim, "Running"))
    night.at(10, BOSS)
    night.evict(10, victim)
    night.at(15, bound(BOSS, "n1"))
    return night


def test_extra_node_prevents_the_recorded_preemption(sqlite_store: Store) -> None:
    text = _preempted(sqlite_store, ETL).text(_add_node)
    assert (
        "let Pod default/boss start 5s earlier, move it to other nodes and save Job default/job from" in text
    )
    assert "save Job default/job from preemption" in text
    assert "boss Scheduled after 5s, on n1 Scheduled immediately, on extra" in text
    wrapped_row = "Job/default/job 1 Pod Deleted, 1 preempted by Pod/default/boss 1 Pod Scheduled, on n1"
    assert wrapped_row in text
    assert "never finish: default/etl" in text
    assert "makes impossible" not in text


@pytest.mark.parametrize("name", ["etl", "etl-again"])
def test_replacement_pod_is_created_only_if_the_fork_preempts_the_original(
    sqlite_store: Store, name: str
) -> None:
    night, again = _preempted(sqlite_store, ETL), _job_pod(name, "second")
    night.at(16, _job_pod("other", "third", job="other", cpu="9"), again)
    night.run(BOSS, 17, 50)
    night.run(again, 50, 150)
    rest = {"boss": "Succeeded", "other": "Pending"}
    assert night.fork(_no_change, 149) == {name: "Running", **rest}
    assert night.fork(_add_node, 99) == {"etl": "Running", **rest}
    assert night.fork(_add_node, 100) == night.fork(_add_node, 999) == {"etl": "Succeeded", **rest}


def test_later_preemption_in_fork_creates_newest_recorded_replacement_pod(sqlite_store: Store) -> None:
    night, second = _preempted(sqlite_store, ETL), _job_pod("second", "2")
    night.at(16, second)
    night.evict(20, second)
    night.at(30, _job_pod("third", "3", gates=["quota"]))
    night.at(31, _job_pod("third", "3"))
    night.at(40, pod("chief", cpu="8", priority=100))
    night.at(60, node("n2"))
    assert night.fork(_add_node, 39).keys() == {"etl", "boss"}
    assert night.fork(_add_node, 70) == dict.fromkeys(("boss", "chief", "third"), "Running")


def test_pod_group_is_not_deleted_while_its_unpreempted_pod_runs_in_fork(sqlite_store: Store) -> None:
    gang = group("g", min_count=1)
    night = _preempted(sqlite_store, _job_pod("etl", group="g"), gang)
    night.at(20, gang, change="DELETED")
    assert night.fork(_no_change, 99).keys() == {"boss"}
    assert night.fork(_add_node, 99).keys() == {"boss", "etl", "g"}


def test_pod_not_preempted_in_fork_ends_like_the_rest_of_its_group(sqlite_store: Store) -> None:
    gang, peer = group("g", min_count=1), pod("peer", group="g", node="n1")
    night = _preempted(sqlite_store, _job_pod("etl", group="g"), gang, peer)
    night.run(peer, 20, 50)
    night.at(60, gang, change="DELETED")
    assert night.fork(_add_node, 60) == {"boss": "Running", "etl": "Succeeded", "peer": "Succeeded"}


def test_recorded_deletion_of_failed_gang_removes_all_its_pods_in_fork(sqlite_store: Store) -> None:
    job = [pod("a", group="g"), pod("b", group="g"), group("g", min_count=2)]
    night = Record(sqlite_store, *job)
    night.run(job[0], 1, 10, "Failed")
    night.at(20, *job, change="DELETED")
    assert night.fork(_drop_node, 20) == {}


def test_eviction_api_deletions_are_replayed_at_their_recorded_time(sqlite_store: Store) -> None:
    night = Record(sqlite_store, ETL)
    night.evict(10, ETL, "EvictionByEvictionAPI")
    assert [night.fork(_no_change, second) for second in (14, 15)] == [{"etl": "Running"}, {}]
    assert [night.fork(_drop_node, second) for second in (9, 10)] == [{"etl": "Pending"}, {}]


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_pod_in_fork_runs_for_its_recorded_duration(sqlite_store: Store, phase: str) -> None:
    night = Record(sqlite_store, ETL)
    night.run(ETL, 50, 70, phase)
    night.at(80, ETL, change="DELETED")
    night.at(100, node("n2"))
    assert [night.fork(_no_change, second).get("etl") for second in (19, 20, 80)] == ["Running", phase, None]
    assert [night.fork(_drop_node, second).get("etl") for second in (99, 119, 120)] == [
        "Pending",
        "Running",
        None,
    ]


def test_recreated_pod_waits_until_its_namesake_ends_in_the_fork(sqlite_store: Store) -> None:
    night, again = Record(sqlite_store, ETL), _job_pod("etl", "second")
    night.run(ETL, 0, 20)
    night.at(30, again)
    night.run(again, 30, 35, "Failed")
    night.at(100, node("n2"))
    assert [night.fork(_drop_node, second)["etl"] for second in (124, 125)] == ["Running", "Failed"]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "job",
    [
        pytest.param(
            [pod("a", group="g"), _with_meta(group("g", min_count=1), finalizers=["a.b/c"])], id="gang"
        ),
        pytest.param(
            [
                pod("a", group="g"),
                group("g", min_count=1, parentCompositePodGroupName="c"),
                composite("c", 1),
            ],
            id="tree",
        ),
        pytest.param(
            [
                pod("a", labels={"scheduling.x-k8s.io/pod-group": "g"}),
                {**group("g"), "apiVersion": "scheduling.x-k8s.io/v1alpha1", "spec": {"minMember": 1}},
            ],
            id="gang of another system",
        ),
    ],
)
def test_job_that_starts_late_in_fork_is_deleted_only_after_it_ends(
    sqlite_store: Store, job: list[Manifest]
) -> None:
    night = Record(sqlite_store, *reversed(job))
    night.run(job[0], 0, 20)
    night.at(30, *job, change="DELETED")
    night.at(100, node("n2"))
    assert night.fork(_drop_node, 119)["a"] == "Running"
    assert night.fork(_drop_node, 120) == night.fork(_no_change, 30) == {}
    name = "CompositePodGroup default/c" if job[-1]["kind"] == "CompositePodGroup" else "PodGroup default/g"
    assert f"would delay {name} by" in night.text(_drop_node)


def test_a_group_can_be_created_again_while_the_fork_still_has_it(sqlite_store: Store) -> None:
    gang, member = group("g", min_count=1), pod("a", group="g")
    night = Record(sqlite_store, gang, member)
    night.run(member, 0, 20)
    night.at(30, _with_meta(gang, uid="second"), node("n2"))
    assert night.fork(_drop_node, 99) == {"a": "Succeeded", "g": "exists"}


def test_recorded_node_deletion_is_replayed_despite_a_finalizer(sqlite_store: Store) -> None:
    scaled = _with_meta(node("n2"), finalizers=["karpenter.sh/termination"])
    night = Record(sqlite_store, scaled)
    night.at(10, scaled, change="DELETED")
    night.at(20, ETL)
    assert night.fork(_drop_node, 30) == {"etl": "Pending"}


def test_a_pod_without_a_node_on_both_sides_is_no_difference(sqlite_store: Store) -> None:
    waits = pod("waits", cpu="8")
    night = Record(sqlite_store, waits)
    night.at(10, BOSS, refused(waits))
    night.at(99, bound(BOSS, "n1"), refused(waits, "still no room"))
    assert night.fork(_no_change, 99) == {"boss": "Running"}
    assert "differs" not in night.text(_add_node)


def test_simulated_priority_remedy_shortens_wait_and_pod_ends_in_both_forks(sqlite_store: Store) -> None:
    first, train = pod("first", cpu="8", node="n1"), pod("train", cpu="8")
    night = Record(sqlite_store, first, refused(train))
    night.run(first, 1, 100)
    night.run(train, 100, 120)
    night.at(500, node("n2"))
    question = HelpQuestion(POD, "default/train", night.begin)
    tried = RemedySimulator(HelpCache(night.cluster)).simulate_remedy(
        question, "raisePriority", lambda: False
    )
    courses = tried.own.without, tried.own.changed
    assert [each.waited_us for each in courses] == [100 * SECOND, 30 * SECOND]
    assert all(each.periods[-1].end for each in courses)


def test_pod_frees_its_node_on_time_in_changed_fork_while_other_fork_is_idle(sqlite_store: Store) -> None:
    first, train = pod("first", cpu="8", node="n1"), pod("train", cpu="8")
    night = Record(sqlite_store, first, ETL, train)
    night.run(first, 0, 60)
    night.run(ETL, 60, 80)
    night.run(train, 80, 90)
    assert "train 1m earlier Scheduled after 1m20s, on n1 Scheduled after 20s, on extra" in night.text(
        _add_node
    )


def test_replacement_pod_of_indexed_job_is_matched_to_victim_by_index(sqlite_store: Store) -> None:
    short, long, short_again, long_again = (
        _job_pod(name, name, cpu="4", labels={"batch.kubernetes.io/job-completion-index": name[-1]})
        for name in ("a-0", "a-1", "b-0", "b-1")
    )
    night = Record(sqlite_store, _in_phase(short, "Running"), _in_phase(long, "Running"))
    night.evict(1, long)
    night.evict(6, short)
    night.at(12, short_again, long_again)
    night.run(short_again, 20, 50)
    night.run(long_again, 50, 150)
    assert night.fork(_add_node, 60) == {"a-0": "Succeeded", "a-1": "Running"}


def test_pod_whose_end_was_seen_late_runs_for_its_real_time(sqlite_store: Store) -> None:
    record = Record(sqlite_store)
    train = _job_pod("train")
    ended = _in_phase(train, "Succeeded")
    state = {"terminated": {"exitCode": 0, "finishedAt": rfc3339(VIRTUAL_START_US + 160 * SECOND)}}
    ended["status"]["containerStatuses"] = [{"name": "main", "state": state}]
    record.at(10, train, change="ADDED")
    record.at(100, _in_phase(train, "Running"))
    record.at(900, ended)
    phases = [list(record.fork(_no_change, second).values()) for second in (69, 71)]
    assert phases == [["Running"], ["Succeeded"]]
