"""Operators that make the other Pods of a gang only when its leader has a node, without a server."""

from functools import partial
from io import BytesIO

import msgspec
import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.messages import HELD_ROOM_MESSAGE
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.gating import BELOW_MINIMUM
from ganger.exporting.redact import redact_log
from ganger.interpreting.admission.check_stored import StoredManifestChecker
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.replay.replay import StoredLog, replay
from ganger.schedule.actuator import below_minimum_message
from ganger.schedule.status_reporter import GangsBelowMinimum
from ganger.store.files.importing import import_log
from ganger.testing import manifests
from ganger.testing.memory_cluster import MemoryCluster
from ganger.why.question import why, why_job
from ganger.worker.cluster import Cluster
from support.objects.leaders import JOB_SET, LWS, RACK, group_of_set, job_of_set
from support.questions.asking import answer, codes
from tests.schedule.test_gang_terms import DELETED, Gang
from tests.schedule.test_rules import pod, stored_cluster

NODES = "a1 a2 b1 b2 b3 c1 c2 c3".split()
RACKS_TOO_SMALL = "it needs 4 nodes with 1 nvidia.com/gpu in one rack, and the best rack, b, has only 3"
SET = "LeaderWorkerSet/default/serve"
each_operator = pytest.mark.parametrize("make", [job_of_set, group_of_set])


class Racks(Gang):
    """Rack a has two nodes of one GPU, b and c have three."""

    def __init__(self, policy="gpu"):
        super().__init__(gpus=0)
        self.add(msgspec.structs.replace(self.state.config, gpu=GpuPolicy() if policy == "gpu" else None))
        self.add_racks(**dict.fromkeys(NODES, 1))

    def kept(self):
        return sorted(node for each in active_reservations(self.state, self.now) for node in each.nodes)

    def bind(self, *pods):
        """See `pods`, decide, and see those that got a node there."""
        self.see(*pods)
        self.run()
        nodes = [self.pod(each["metadata"]["name"]).node for each in pods]
        bound = zip(pods, nodes, strict=True)
        self.see(*({**each, "spec": {**each["spec"], "nodeName": node}} for each, node in bound if node))
        return nodes


@each_operator
@pytest.mark.parametrize("job_is_late", [False, True])
def test_leader_binds_in_rack_that_fits_followers_and_reserves_their_nodes(make, job_is_late):
    world, unit = Racks(), make("train", 3)
    if job_is_late:
        assert world.bind(unit.leader) == [None]
    world.see(unit.job)
    assert (world.bind(unit.leader), world.kept()) == (["b1"], ["b2", "b3"])
    assert (world.bind(*unit.followers("b")), world.kept()) == (["b2", "b3"], [])


@each_operator
def test_the_leader_waits_if_no_rack_is_large_enough(make):
    world, unit = Racks(), make("train", 4)
    world.see(unit.job)
    assert world.bind(unit.leader) == [None]
    message = world.condition(unit.leader["metadata"]["name"])
    assert message.startswith("no room for this pod and the 3 to be created after it: 0/2 nodes")


@pytest.mark.parametrize("make", [partial(job_of_set, size=3), partial(group_of_set, size=4, leader_gpus=0)])
@pytest.mark.parametrize("gives_up", [False, True])
def test_a_leader_preempts_for_its_followers_and_no_other_pod_takes_that_room(make, gives_up):
    world, unit = Racks(), make("train")
    low = {name: pod(name, on=name, phase="Running", priority=-1) for name in NODES}
    world.see(*low.values(), pod("next", priority=-1), unit.job)
    assert world.bind(unit.leader) == [None]
    assert [name for name in low if world.pod(name).deletion] == ["b1", "b2", "b3"]
    for name in ("b2", "b3"):
        world.see(low[name], change="DELETED")
        assert world.run() == []
    world.see(unit.leader if gives_up else low["b1"], change="DELETED")
    assert world.run() == ["next" if gives_up else unit.leader["metadata"]["name"]]


@pytest.mark.parametrize(("replicas", "nodes"), [(2, ["b1", "c1"]), (3, [None] * 3)])
def test_the_jobs_of_one_gang_each_get_a_rack_or_none_does(replicas, nodes):
    world, units = Racks(), [job_of_set("train", 3, index=n, replicas=replicas) for n in range(replicas)]
    world.see(*(each.job for each in units))
    assert world.bind(units[0].leader) == [None]
    assert world.bind(*(each.leader for each in units)) == nodes


def test_late_leader_is_scheduled_together_with_followers_of_bound_leader():
    world, (first, second) = Racks(), (job_of_set("train", 3, index=n, replicas=2) for n in range(2))
    world.see(first.job, second.job, {**first.leader, "spec": {**first.leader["spec"], "nodeName": "b1"}})
    assert world.bind(second.leader, *first.followers("b")) == ["c1", "b2", "b3"]
    assert world.kept() == ["c2", "c3"]


def test_recreated_job_reserves_only_the_nodes_its_followers_need():
    world, units = Racks(), [job_of_set("train", 2, index=n, replicas=2) for n in range(2)]
    world.see(*(each.job for each in units))
    assert world.bind(*(each.leader for each in units)) == ["a1", "b1"]
    world.bind(*units[0].followers("a"), *units[1].followers("b"))
    world.see(units[1].leader, *units[1].later, change="DELETED")
    assert (world.bind(units[1].leader), world.kept()) == (["b1"], ["b2"])
    assert (world.bind(*units[1].followers("b")), world.kept()) == (["b2"], [])


@pytest.mark.parametrize(("size", "kept"), [(4, ["b1", "b2", "b3"]), (5, [])])
def test_capacity_for_future_workers_is_sized_by_the_worker_template(size, kept):
    world, unit = Racks(), group_of_set("serve", size, leader_gpus=0)
    world.see(unit.job)
    assert (any(world.bind(unit.leader)), world.kept()) == (bool(kept), kept)
    assert b"secret" not in msgspec.json.encode(world.log)


@pytest.mark.parametrize(("policy", "kept"), [("LeaderReady", 4), ("LeaderCreated", 0)])
def test_leader_ready_policy_reserves_worker_nodes_without_a_topology(policy, kept):
    world, unit = Racks(), group_of_set("serve", 5)
    del unit.job["metadata"]["annotations"], unit.leader["spec"]["affinity"]
    unit.job["spec"]["startupPolicy"] = policy
    world.see(unit.job)
    assert (any(world.bind(unit.leader)), len(world.kept())) == (bool(kept), kept)


def test_leader_is_not_bound_alone_if_job_set_uses_node_selector_strategy():
    world, unit = Racks(), job_of_set("train", 3)
    unit.job["spec"]["template"]["metadata"]["annotations"][f"alpha.{JOB_SET}/node-selector"] = "true"
    world.see(unit.job)
    assert world.bind(unit.leader) == [None]


def test_why_reports_circular_wait_and_suggests_gpu_policy_for_lone_leader(sqlite_store):
    world, unit = Racks("kube-scheduler"), group_of_set("serve", 3)
    world.see(unit.job)
    assert world.bind(unit.leader) == [None]
    told = why(stored_cluster(world, sqlite_store), kind_named("podgroup"), "default/serve-0")
    assert told.findings[0].code == "controller.circle"
    assert b"use --policy gpu, which binds the first Pods" in msgspec.json.encode(told)


def _why_of_set(world, store):
    return why_job(stored_cluster(world, store), Ref.parse(SET), now=world.now, budget=SearchBudget(200))


def _proved_remedies(told):
    return [each.kind for each in told.would_help if each.proved]


@pytest.mark.parametrize(("size", "tested"), [(3, ["usePolicyGpu"]), (4, [])])
def test_gpu_policy_is_only_proved_remedy_for_circular_wait_if_gang_fits(sqlite_store, size, tested):
    world, unit = Racks("kube-scheduler"), group_of_set("serve", size)
    world.see(unit.job)
    world.bind(unit.leader)
    told = _why_of_set(world, sqlite_store)
    assert _proved_remedies(told) == tested
    assert [each.status == "cleared" for each in told.findings if each.code == "scheduling.room"] == [
        size == 3
    ]


def test_why_of_blocked_leader_proves_adding_nodes_or_deleting_a_job(sqlite_store):
    world, unit = Racks(), group_of_set("serve", 3)
    world.see(unit.job, *(pod(f"on-{name}", on=name, phase="Running") for name in ("b1", "c1")))
    world.bind(unit.leader)
    told = _why_of_set(world, sqlite_store)
    assert {"addNodes", "delete"} <= set(_proved_remedies(told))
    assert "lowerMinimum" not in [each.kind for each in told.would_help]


def test_a_gang_that_fits_no_empty_rack_is_promised_no_hold(sqlite_store):
    world, unit = Racks(), group_of_set("serve", 4)
    world.see(unit.job)
    world.bind(unit.leader)
    told = _why_of_set(world, sqlite_store)
    assert "scheduling.holdsLater" not in dict(codes(told))
    assert (told.findings[0].summary, told.outlook) == (RACKS_TOO_SMALL, "stuck")


def _refused(manifest, message):
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return {**manifest, "status": {"phase": "Pending", "conditions": [condition]}}


def _why_from_dump(subject, *objects):
    racks = [manifests.node(name, gpu=1, labels={RACK: name[0]}) for name in NODES]
    return answer([*racks, *objects], subject)


def test_why_from_dump_checks_room_for_leader_together_with_followers():
    unit = group_of_set("serve", 4)
    told = _why_from_dump(SET, unit.job, _refused(unit.leader, "minCount (4) cannot be satisfied"))
    assert codes(told)[0] == ("scheduling.room", "blocks")
    assert told.findings[0].summary == RACKS_TOO_SMALL
    assert not {"controller.circle", "scheduling.notJudged"} & dict(codes(told)).keys()


@pytest.mark.parametrize(("more", "code"), [(HELD_ROOM_MESSAGE, "heldForAnother"), ("", "notJudged")])
def test_why_from_dump_infers_a_hold_from_the_pod_condition_message(more, code):
    message = f"0/8 nodes are available: 8 Insufficient nvidia.com/gpu. {more}"
    told = _why_from_dump("Pod/default/small", _refused(pod("small"), message))
    *_, found = (each for each in told.findings if each.code.startswith("scheduling."))
    assert found.code == f"scheduling.{code}"
    assert ("ganger schedule has reserved" if more else "not read from the Lease") in found.text


def test_why_from_dump_does_not_report_that_an_incomplete_gang_fits():
    unit = job_of_set("train", 3)
    del unit.job["spec"]["template"]["metadata"]["annotations"]
    told = _why_from_dump("Job/default/train-w-0", unit.job, _refused(unit.leader, BELOW_MINIMUM.text))
    assert not {"scheduling.fits", "scheduling.notJudged"} & dict(codes(told)).keys()


def test_assumed_leader_has_no_missing_members_although_followers_are_absent():
    world, unit = Racks(), job_of_set("train", 3)
    world.see(unit.job, unit.leader)
    assert below_minimum_message(world.state, [world.pod("train-w-0-0")])
    world.run()
    assert below_minimum_message(world.state, [world.pod("train-w-0-0")]) is None


def test_gang_counts_as_below_minimum_only_once_followers_are_overdue():
    world, unit, short = Racks(), job_of_set("train", 3), GangsBelowMinimum()
    world.see(unit.job)
    world.bind(unit.leader)
    short.schedule_check(world.state, "default/train", world.now)
    assert short.find_changed_gangs(world.state, world.now + 5 * SECOND) == []
    assert short.find_changed_gangs(world.state, world.now + 121 * SECOND) == ["PodGroup/default/train"]


def test_node_of_terminating_gang_member_is_kept_for_its_replacement():
    world = Racks()
    first, *others = world.pods("old")
    assert world.bind(first, *others) == ["a1", "a2", "b1", "b2"]
    assert world.bind(*(pod(f"other-{number}") for number in range(5)))[-1] is None
    first["spec"]["nodeName"] = "a1"
    world.see({**first, "metadata": first["metadata"] | DELETED})
    assert world.bind(*world.pods("new", 1)) == [None]
    world.see(first, change="DELETED")
    assert (world.kept(), world.run()) == (["a1"], ["new0"])


def test_group_of_a_million_pods_gets_no_placeholder_followers():
    world, unit = Racks(), group_of_set("serve", 2)
    unit.leader["metadata"]["annotations"][f"{LWS}/size"] = "1000000"
    world.see(unit.job, unit.leader)
    assert world.state.groups["default/serve-0"].followers == ()


def test_leader_stays_pending_if_worker_template_is_invalid():
    world, unit = Racks(), group_of_set("serve", 3)
    worker = unit.job["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"][0]
    worker["resources"]["limits"]["cpu"] = "much"
    world.see(unit.job)
    assert world.bind(unit.leader) == [None]


@each_operator
@pytest.mark.parametrize("scheduler", ["ganger", "default-scheduler"])
def test_a_recorder_logs_followers_only_of_a_leader_for_ganger(make, scheduler):
    observer, unit = Observer(), make("train", 3)
    unit.leader["spec"]["schedulerName"] = scheduler
    seen = [
        Observation("ADDED", each["apiVersion"].rpartition("/")[0], each["kind"], each) for each in unit[:2]
    ]
    logged = msgspec.json.encode([payload for each in seen for payload in observer.observe(each, 0)])
    assert (b'"minCount":3' in logged, b"followers" in logged) == (True, scheduler == "ganger")


def test_redacted_log_hides_names_in_followers_spec_and_replays(sqlite_store):
    world, unit = Racks(), group_of_set("serve", 4, leader_gpus=0)
    worker = unit.job["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]
    worker["tolerations"] = [{"key": "private", "operator": "Exists"}]
    world.see(unit.job)
    assert world.bind(unit.leader, pod("other")) == ["b1", "a1"]
    cluster, file = stored_cluster(world, sqlite_store), BytesIO()
    redact_log(cluster.log, file, codes={}, spool=BytesIO)
    words = ("followers", "serve-", "private", "busybox", RACK)
    assert [word for word in words if word.encode() in file.getvalue()] == ["followers"]
    file.seek(0)
    import_log(sqlite_store, "shared", file)
    assert replay(StoredLog(Cluster.open(sqlite_store, "shared", clock=cluster.clock).log)).same


@pytest.mark.parametrize(
    ("term", "error"),
    [
        (3, "spec.followers: .*Expected `array`"),
        ([{"leader": "a"}], "spec.followers: .*`count`"),
        ([{"leader": "a", "count": 10**9}], "spec.followers: .*<= 20000"),
        ([{"leader": "a", "count": 1, "spec": {"containers": 1}}], r"spec.followers\[0\]: .*containers"),
    ],
)
def test_invalid_followers_spec_is_rejected_as_bad_request(term, error):
    group = manifests.group("g", 2, followers=term)
    with pytest.raises(BadRequest, match=error):
        MemoryCluster(group)
    group["metadata"] |= {"namespace": "default", "uid": "g"}
    with pytest.raises(BadRequest, match=error):
        StoredManifestChecker().check("PodGroup", "default/g", msgspec.Raw(msgspec.json.encode(group)))
