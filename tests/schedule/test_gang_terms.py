"""The minimum and the topology of a gang in a real cluster, for each way to declare one, without a server."""

from io import BytesIO

import pytest

from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.exporting.redact import redact_log
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.observer import Observer
from ganger.replay.replay import StoredLog, replay
from ganger.schedule.desired_status import desired_pod_status
from ganger.store.files.importing import import_log
from ganger.testing import manifests
from ganger.worker.cluster import Cluster
from support.questions.asking import answer, codes
from tests.schedule.test_rules import SchedulerWorld, codes_of, manifest, node, pod, stored_cluster

RACK = "example.com/rack"
REQUIRED = "kueue.x-k8s.io/podset-required-topology"
SLICES = "kueue.x-k8s.io/podset-slice-required-topology"
KAI = "kai.scheduler/topology-required-placement"
LWS = "leaderworkerset.sigs.k8s.io"
DELETED = {"deletionTimestamp": "2026-12-17T07:10:00Z"}

WAYS = {
    "labels": ({GANG_NAME: "g", GANG_MINIMUM: "4"}, {}, None),
    "LeaderWorkerSet": ({f"{LWS}/name": "g", f"{LWS}/group-index": "0"}, {f"{LWS}/size": "4"}, None),
    "Volcano": ({}, {"scheduling.k8s.io/group-name": "g"}, "scheduling.volcano.sh/v1beta1"),
    "coscheduling": ({"scheduling.x-k8s.io/pod-group": "g"}, {}, "scheduling.x-k8s.io/v1alpha1"),
    "KAI": ({}, {"pod-group-name": "g"}, "scheduling.run.ai/v2alpha2"),
    "native": ({}, {}, "scheduling.k8s.io/v1beta1"),
}
each_way = pytest.mark.parametrize("way", WAYS)


class Gang(SchedulerWorld):
    """A gang with the minimum 4. After each observation another process takes over, from the journal."""

    def __init__(self, way="labels", gpus=4):
        self.pages, self.way = [], way
        super().__init__(gpus)
        self.labels, self.annotations, api_version = WAYS[way]
        if api_version:
            spec = {"schedulingPolicy": {"gang": {"minCount": 4}}} if way == "native" else {"minMember": 4}
            self.see(manifest(api_version, "PodGroup", "g", spec))

    def see(self, *manifests, change="MODIFIED"):
        for each in manifests:
            journal = Journal(self.pages)
            self.observer = Observer(journal, schedules=lambda: self.state.schedules)
            super().see(each, change=change)
            self.pages.append(journal.take_page_of_changes().body)

    def pods(self, prefix, count=4, *, annotations=(), selector=None, owner="job", uid=None, **more):
        annotations = {**self.annotations, **dict(annotations)}
        made = [
            pod(f"{prefix}{number}", labels=self.labels, annotations=annotations, owner=owner, **more)
            for number in range(count)
        ]
        for each in made:
            each["metadata"]["ownerReferences"][0]["uid"] = uid or f"uid-{owner}"
            each["spec"]["nodeSelector"] = selector or {}
            if self.way == "native":
                each["spec"]["schedulingGroup"] = {"podGroupName": "g"}
        return made

    def job(self, completions, succeeded, name="job", parallelism=4, **status):
        template = {"metadata": {"labels": self.labels, "annotations": self.annotations}}
        spec = {"parallelism": parallelism, "completions": completions, "template": template}
        return {**manifest("batch/v1", "Job", name, spec), "status": {"succeeded": succeeded, **status}}

    def add_racks(self, **gpus):
        for name, number in gpus.items():
            made = node(name, number)
            made["metadata"]["labels"] = {RACK: name[0], "kubernetes.io/hostname": name}
            self.see(made)

    def nodes_after_a_run(self):
        self.now += 60_000_000
        return sorted(self.pod(name).node for name in self.run())

    def condition(self, name):
        return desired_pod_status(
            self.state, self.state.entity_of(self.pod(name)), self.pod(name)
        ).condition.message


@pytest.mark.slow(one_in=6, ci_one_in=6)
@each_way
@pytest.mark.parametrize(
    "old", [DELETED, {"uid": "of-the-deleted-job"}], ids=["terminating", "not collected yet"]
)
@pytest.mark.parametrize("old_first", [True, False])
def test_pods_of_an_earlier_run_do_not_count_toward_gang_minimum(way, old, old_first):
    world = Gang(way, gpus=6)
    earlier, new = world.pods("old", on="n", **old), world.pods("new")
    world.see(*(earlier + new if old_first else new + earlier))
    world.see(*world.pods("old", on="n", finalizers=["example.com/changed"], **old))
    assert world.run() == []
    world.see(*earlier, change="DELETED")
    assert world.nodes_after_a_run() == ["n"] * 4


def test_orphaned_pods_of_deleted_job_do_not_count_toward_gang_minimum():
    world = Gang(gpus=6)
    orphans = world.pods("old", on="n", uid="deleted")
    world.see(*orphans)
    for each in orphans:
        made_by = {"batch.kubernetes.io/job-name": "job", "batch.kubernetes.io/controller-uid": "deleted"}
        each["metadata"] |= {"ownerReferences": [], "labels": {**world.labels, **made_by}}
    world.see(*orphans, world.job(4, 0), *world.pods("new"))
    assert world.run() == []
    running = [{**each, "status": {"phase": "Running"}} for each in orphans]
    job = world.job(4, 0)
    job["spec"]["template"]["spec"] = manifests.pod("any", restartPolicy="Never")["spec"]
    told = answer([node("n", 6), job, *running], "Job/default/job")
    assert "controller.podsNotMade" in dict(codes(told))


@each_way
def test_replacement_of_one_terminating_gang_member_is_scheduled_alone(way):
    world = Gang(way, gpus=5)
    world.see(*world.pods("a", 3, on="n"), *world.pods("b", 1, on="n", **DELETED), *world.pods("c", 1))
    assert world.run() == ["c0"]


@pytest.mark.slow(one_in=2)
@each_way
def test_each_wave_of_job_pods_starts_as_a_gang_and_last_may_be_smaller(way):
    world = Gang(way)
    first = world.pods("a", on="n", phase="Succeeded")
    world.see(world.job(10, 0), *first, *world.pods("b", 3))
    assert world.run() == []
    world.see(*world.pods("b"))
    assert len(world.run()) == 4
    second = world.pods("b", on="n", phase="Succeeded")
    world.see(*second)
    world.see(*first, *second, change="DELETED")
    world.see(*world.pods("c", 1), world.job(10, 8))
    assert world.run() == []
    world.see(world.job(10, 4), *world.pods("c", 2))
    assert world.run() == []
    world.see(world.job(10, 8))
    assert world.run() == ["c0", "c1"]


@pytest.mark.parametrize(("ended", "starts"), [("07:05:00", 3), ("06:55:00", 0)])
def test_completed_job_counts_toward_gang_minimum_only_in_the_same_run(ended, starts):
    world = Gang()
    complete = {"type": "Complete", "status": "True", "lastTransitionTime": f"2026-12-17T{ended}Z"}
    world.see(world.job(1, 1, "launcher", conditions=[complete]), world.job(3, 0), *world.pods("a", 3))
    assert len(world.run()) == starts


def test_gang_waits_for_member_job_that_has_no_pods_yet():
    world = Gang()
    world.see(*(world.job(4, 2, name, parallelism=2) for name in ("job", "other")), *world.pods("a", 2))
    assert world.run() == []


def test_failed_indexes_of_a_job_lower_the_gang_minimum():
    world = Gang()
    world.see(world.job(6, 1, failedIndexes="0,2-3"), *world.pods("a", 2))
    assert len(world.run()) == 2


def test_second_wave_of_pods_is_all_or_nothing_even_without_job_object():
    world = Gang(gpus=2)
    world.see(*world.pods("a", on="n", phase="Succeeded"), *world.pods("b"))
    assert world.run() == []


@pytest.mark.slow(one_in=5)
@each_way
@pytest.mark.parametrize("annotation", [REQUIRED, KAI])
def test_required_topology_annotation_places_gang_in_one_rack(way, annotation):
    world = Gang(way)
    world.add_racks(a1=2, b1=2)
    world.see(*world.pods("a", annotations={annotation: RACK}))
    assert world.run() == []
    assert RACK in world.condition("a0")
    world.add_racks(b2=2)
    assert world.nodes_after_a_run() == ["b1", "b1", "b2", "b2"]


def test_required_topology_of_owning_job_set_applies_to_the_gang():
    world = Gang()
    world.add_racks(a1=4)
    job = world.job(4, 0)
    job["metadata"]["ownerReferences"] = [{"kind": "JobSet", "name": "s", "uid": "uid-s", "controller": True}]
    job_set = manifest("jobset.x-k8s.io/v1alpha2", "JobSet", "s", {}, annotations={KAI: "example.com/rak"})
    world.see(job, *world.pods("a"), job_set)
    assert world.run() == []
    assert "example.com/rak" in world.condition("a0")


@pytest.mark.parametrize("on_the_job", [True, False])
@pytest.mark.parametrize("job_first", [True, False])
def test_a_job_without_a_gang_gets_a_rack_for_all_its_pods(on_the_job, job_first):
    world = Gang()
    world.labels = {}
    world.add_racks(a1=3, b1=2)
    job, pods = world.job(6, 0), world.pods("a", annotations={} if on_the_job else {REQUIRED: RACK})
    job["metadata"]["annotations"] = {KAI: RACK} if on_the_job else {}
    world.see(*([job, *pods] if job_first else [*pods, job]))
    assert world.run() == []
    world.add_racks(b2=2)
    assert world.nodes_after_a_run() == ["b1", "b1", "b2", "b2"]
    for each in pods:
        each["spec"]["nodeName"] = world.pod(each["metadata"]["name"]).node
        world.see({**each, "status": {"phase": "Succeeded"}})
    world.see(*world.pods("b", 2, annotations={} if on_the_job else {REQUIRED: RACK}))
    assert len(world.nodes_after_a_run()) == 2


def test_required_topology_confines_non_gang_pods_of_a_job_to_one_rack():
    world = Gang()
    world.add_racks(a1=1, b1=1)
    world.see(*(pod(name, owner="job", annotations={REQUIRED: RACK}) for name in "xy"))
    assert world.nodes_after_a_run() == ["a1"]


@pytest.mark.slow(one_in=6)
@each_way
@pytest.mark.parametrize(
    "annotations",
    [
        {SLICES: RACK},
        {f"{SLICES}-constraints": f'[{{"topology": "{RACK}", "size": 2}}]'},
        {"kai.scheduler/segment-topology-required-placement": RACK},
        {"volcano.sh/network-topology-mode": "hard"},
        {"volcano.sh/network-topology-highest-tier": "1"},
        {REQUIRED: "no label"},
        {KAI: "zone", REQUIRED: RACK},
    ],
    ids=lambda each: next(iter(each)).partition("/")[2],
)
def test_unsupported_topology_annotation_blocks_gang_until_removed(way, annotations):
    world = Gang(way)
    world.see(*world.pods("a", annotations=annotations))
    assert world.run() == []
    assert next(iter(annotations)) in world.condition("a0")
    world.see(*world.pods("a"))
    assert len(world.run()) == 4


@pytest.mark.parametrize(
    ("annotations", "selector"),
    [
        ({"kueue.x-k8s.io/podset-preferred-topology": "zone"}, None),
        ({"kai.scheduler/topology-preferred-placement": "zone"}, None),
        ({"volcano.sh/network-topology-mode": "soft", "volcano.sh/network-topology-highest-tier": "1"}, None),
        ({SLICES: RACK}, {RACK: "a"}),
        ({SLICES: RACK, REQUIRED: "zone", "kueue.x-k8s.io/workload": "w"}, {"kubernetes.io/hostname": "a1"}),
    ],
)
def test_preferred_or_kueue_assigned_topology_never_blocks_a_gang(annotations, selector):
    world = Gang(gpus=0)
    world.add_racks(a1=4)
    world.see(*world.pods("a", annotations=annotations, selector=selector))
    assert len(world.run()) == 4


@pytest.mark.parametrize(
    ("annotations", "room"), [({}, "cleared"), ({REQUIRED: RACK}, "blocks"), ({SLICES: RACK}, "unknown")]
)
def test_the_room_for_a_job_without_pods_is_judged_with_its_topology(annotations, room):
    spec = manifests.pod("any", gpu=1, schedulerName="ganger", restartPolicy="Never")["spec"]
    job = Gang().job(4, 0)
    job["spec"]["template"] = {"metadata": {"annotations": annotations}, "spec": spec}
    nodes = [manifests.node(rack, gpu=2, labels={RACK: rack}) for rack in "ab"]
    assert ("scheduling.room", room) in codes(
        answer([*nodes, job, pod("other", on="a", phase="Succeeded")], "Job/default/job")
    )


def test_why_from_dump_applies_same_gang_minimum_and_topology_rules():
    world, nodes = Gang(), [node("n", 6)]
    again = [
        *nodes,
        world.job(4, 0),
        *world.pods("old", on="n", uid="deleted", **DELETED),
        *world.pods("new"),
    ]
    assert ("scheduling.resources", "blocks") in codes(answer(again, "Job/default/job"))
    refused = [*nodes, world.job(4, 0), *world.pods("new", annotations={SLICES: RACK})]
    assert ("scheduling.refusedTopology", "blocks") in codes(answer(refused, "Job/default/job"))


def test_topology_annotations_are_ignored_for_gangs_of_other_schedulers():
    world = Gang("Volcano")
    world.see(*world.pods("a", scheduler="volcano", annotations={REQUIRED: RACK, SLICES: RACK}))
    group = world.state.groups["default/g"]
    assert (group.topology_key, group.refusal) == (None, "")


@pytest.mark.parametrize(("annotation", "code"), [(SLICES, "refusedTopology"), (REQUIRED, "topology")])
def test_why_reports_topology_cause_and_redacted_log_hides_key_and_replays(sqlite_store, annotation, code):
    world = Gang()
    world.add_racks(a1=2, b1=2)
    world.see(*world.pods("a", annotations={annotation: RACK}))
    world.run()
    cluster, file = stored_cluster(world, sqlite_store), BytesIO()
    assert codes_of(cluster, "podgroup", "g")[0] == f"scheduling.{code}"
    redact_log(cluster.log, file, codes={}, spool=BytesIO)
    assert b"rack" not in file.getvalue()
    file.seek(0)
    import_log(sqlite_store, "shared", file)
    assert replay(StoredLog(Cluster.open(sqlite_store, "shared", clock=cluster.clock).log)).same
