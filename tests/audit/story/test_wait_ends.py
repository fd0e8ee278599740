"""A story names the change that ended a wait. Each test makes that change among others that do not matter."""

import pytest

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref, always_visible
from ganger.history.excerpt import Excerpt
from ganger.testing.manifests import configuration
from support.objects.build import group, node, pod
from support.questions.creating import job, spec_of, thing
from support.running.live_cluster import Live
from support.running.observed import added, observed, refused

GANG = "PodGroup/default/g"
TAINT = {"key": "repair", "effect": "NoSchedule"}
CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}


def worker(name, *, cpu="1", pool="train", note="a", **spec):
    made = node(name, cpu=cpu)
    made["metadata"]["labels"] = {"pool": pool, "note": note}
    return made | {"spec": spec}


def trainer(name, **spec):
    return pod(name, cpu="1", nodeSelector={"pool": "train"}, **spec)


def modified(*objects):
    return [{"type": "MODIFIED", "object": each} for each in objects]


def endings(cluster, subject, sees=always_visible):
    story = build_story_page(Excerpt(cluster, Ref.parse(subject)), sees=sees)
    return [each.facts[-1] for each in story.items if each.details]


REPAIRS = {
    "was uncordoned": {"unschedulable": True},
    "lost the taint repair:NoSchedule": {"taints": [TAINT]},
    "went from pool=serve to pool=train": {"pool": "serve"},
    "went from 500m to 1 allocatable cpu": {"cpu": "500m"},
}


@pytest.mark.parametrize(("words", "fault"), REPAIRS.items(), ids=REPAIRS)
def test_simulated_wait_ends_with_the_repair_of_a_node(sqlite_store, words, fault):
    live = Live(sqlite_store).apply(worker("w1"), worker("w3"))
    live.apply(worker("w3", **fault), group("g", 2), trainer("a", group="g"), trainer("b", group="g"))
    live.settle().wait(60)
    live.apply(worker("w1", note="b"), worker("w3"), worker("other", pool="serve")).settle()
    assert endings(live.cluster, GANG) == [f"it started after node w3 {words}"]


def test_simulated_wait_ends_with_a_lower_minimum(sqlite_store):
    live = Live(sqlite_store).apply(worker("w1"), group("g", 2), *(trainer(each, group="g") for each in "ab"))
    live.settle().wait(60).apply(group("g", 1)).settle()
    assert endings(live.cluster, GANG)[0] == "it started after PodGroup g went from a minCount of 2 to 1"


def test_simulated_wait_ends_with_a_new_configuration(sqlite_store):
    live = Live(sqlite_store).apply(worker("w1", taints=[TAINT]), trainer("a")).settle().wait(60)
    plugins = {"filter": {"disabled": [{"name": "TaintToleration"}]}}
    live.cluster.configure(
        configuration(profiles=[{"schedulerName": "default-scheduler", "plugins": plugins}])
    )
    live.settle()
    assert endings(live.cluster, "Pod/default/a") == [
        "it started after the scheduler's configuration disabled the filter plugin TaintToleration"
    ]


def test_a_change_is_not_named_if_the_end_of_a_job_made_the_room(sqlite_store):
    live = Live(sqlite_store).apply(worker("w1"), trainer("old")).settle()
    live.apply(trainer("a")).settle().wait(60).apply(worker("w1", note="b"))
    live.delete("Pod/default/old", grace=0).apply(worker("w1", note="c")).settle()
    assert endings(live.cluster, "Pod/default/a") == ["it started after Pod old freed capacity"]


def recorded_wait(tmp_path, before, changes, **spec):
    """Return the ending of the wait of a Pod that is bound to w3 after `changes`."""
    waiting = trainer("a", **spec)
    watch = [
        *added(worker("w1", pool="serve"), *before, waiting),
        *modified(refused(waiting, "0/2 nodes are available.")),
        *changes,
        *modified(worker("w1", pool="serve", note="b"), trainer("a", node="w3", **spec)),
    ]
    with observed(tmp_path, watch) as cluster:
        (ending,) = endings(cluster, "Pod/default/a")
    return ending


@pytest.mark.slow(one_in=12, ci_one_in=3)
@pytest.mark.parametrize("scheduler", ["default-scheduler", "volcano", "own"])
@pytest.mark.parametrize(("words", "fault"), REPAIRS.items(), ids=REPAIRS)
def test_recorded_wait_ends_with_the_repair_of_a_node(tmp_path, words, fault, scheduler):
    changes = modified(worker("w3"), worker("w3", note="b"))
    ending = recorded_wait(tmp_path, [worker("w3", **fault)], changes, schedulerName=scheduler)
    assert ending == f"it started after node w3 {words}"


def test_the_late_loss_of_its_taint_is_a_part_of_an_uncordon(tmp_path):
    cordoned = worker("w3", unschedulable=True, taints=[CORDON])
    changes = modified(worker("w3", taints=[CORDON]), worker("w3"))
    assert recorded_wait(tmp_path, [cordoned], changes) == "it started after node w3 was uncordoned"


def test_the_start_of_a_node_is_a_part_of_its_creation(tmp_path):
    changes = added(worker("w3", taints=[NOT_READY])) + modified(worker("w3"))
    assert recorded_wait(tmp_path, [], changes) == "it started after node w3 was created"


def test_a_missing_claim_is_created(sqlite_store):
    size = {"storage": "1Gi"}
    modes = {"accessModes": ["ReadWriteOnce"]}
    volume = thing(
        "PersistentVolume", "v", namespace="", spec={"capacity": size, "hostPath": {"path": "/v"}, **modes}
    )
    claim = thing(
        "PersistentVolumeClaim", "data", namespace="default", spec={"resources": {"requests": size}, **modes}
    )
    mounts = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    live = Live(sqlite_store).apply(worker("w1"), volume, trainer("a", volumes=mounts))
    live.settle().wait(60).apply(claim).settle()
    assert endings(live.cluster, "Pod/default/a") == [
        "it started after PersistentVolumeClaim data was created"
    ]


def quota(wanted, enforced):
    status = {"hard": {"requests.cpu": enforced}, "used": {"requests.cpu": "0"}}
    return thing("ResourceQuota", "cap", spec={"hard": {"requests.cpu": wanted}}, status=status)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        (modified(quota("8", "1"), quota("8", "8")), "went from a limit of 1 to 8 requests.cpu"),
        ([{"type": "DELETED", "object": quota("1", "1")}], "was deleted"),
    ],
    ids=["raised", "deleted"],
)
def test_pods_are_created_after_a_change_of_their_quota(tmp_path, changes, words):
    train = job(spec_of({"cpu": "2"}), 1)
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": "uid-train"}
    warning = thing(
        "Event",
        "train.1",
        involvedObject={**owner, "namespace": "team"},
        type="Warning",
        reason="FailedCreate",
        message='pods "train-0" is forbidden: exceeded quota: cap',
        source={"component": "job-controller"},
    )
    created = thing("Pod", "train-0", spec=spec_of({"cpu": "2"}))
    created["metadata"] |= {"ownerReferences": [owner], "creationTimestamp": "2026-01-01T00:01:00Z"}
    later = node("later")
    later["metadata"]["creationTimestamp"] = "2026-01-01T00:00:59Z"
    watch = [*added(node("n"), quota("1", "1"), train, warning, later), *changes, *added(node("m"), created)]
    with observed(tmp_path, watch) as cluster:
        assert endings(cluster, "Job/team/train") == [
            f"its Pods were created after ResourceQuota cap {words}"
        ]
        (hidden,) = endings(cluster, "Job/team/train", lambda subject: not subject.endswith("/cap"))
    assert "cap" not in hidden
    assert "8" not in hidden


def gang_of(*names):
    return group("g", len(names)), *(trainer(each, group="g") for each in names)


PORT = [{"containerPort": 80, "hostPort": 80}]
NEEDLESS_NODES = {
    "too small": worker("w0", cpu="500m"),
    "tainted": worker("w0", taints=[TAINT]),
    "cordoned": worker("w0", unschedulable=True),
}


@pytest.mark.parametrize("needless", NEEDLESS_NODES.values(), ids=NEEDLESS_NODES)
def test_a_node_that_the_gang_could_not_use_gets_no_credit(sqlite_store, needless):
    live = Live(sqlite_store).apply(worker("w1"), *gang_of("a", "b", "c")).settle()
    live.apply(needless).settle().apply(worker("w2"), worker("w3")).settle()
    assert endings(live.cluster, GANG)[-1] == "it started after 2 nodes with pool=train were created: w[2-3]"


@pytest.mark.parametrize("names", [("w2", "w3", "w4"), ("w4", "w3", "w2")])
def test_of_equal_new_nodes_only_the_used_node_gets_credit(sqlite_store, names):
    live = Live(sqlite_store).apply(worker("w1"), *gang_of("a", "b")).settle().wait(60)
    live.apply(*map(worker, names)).settle()
    (used,) = {each.node for each in live.cluster.state.pods.values()} - {"w1"}
    assert endings(live.cluster, GANG) == [f"it started after node {used} was created"]


def test_a_new_node_that_another_job_took_gets_no_credit(sqlite_store):
    live = Live(sqlite_store).apply(worker("w1"), trainer("old")).settle().apply(trainer("a")).settle()
    live.wait(60).apply(worker("w2"), trainer("thief", node="w2"))
    live.delete("Pod/default/old", grace=0).settle()
    assert endings(live.cluster, "Pod/default/a") == ["it started after Pod old freed capacity"]


def test_of_two_fields_of_one_write_only_the_needed_field_gets_credit(sqlite_store):
    live = Live(sqlite_store).apply(worker("w1", pool="serve"), trainer("a")).settle().wait(60)
    live.apply(worker("w1", note="b")).settle()
    assert endings(live.cluster, "Pod/default/a") == [
        "it started after node w1 went from pool=serve to pool=train"
    ]


def test_a_job_that_ended_on_an_unused_node_gets_no_credit(sqlite_store):
    halves = [pod(name, cpu="500m", node="w1") for name in ("gone", "stays")]
    live = Live(sqlite_store).apply(worker("w1"), worker("w2"), *halves, trainer("old", node="w2"))
    live.apply(trainer("a")).settle().wait(60)
    live.delete("Pod/default/gone", "Pod/default/old", grace=0).settle()
    assert endings(live.cluster, "Pod/default/a") == ["it started after Pod old freed capacity"]


@pytest.mark.parametrize(("cpu", "freers"), [("3", "Pod large"), ("4", "Pod large and 1 more")])
def test_a_job_whose_room_was_left_over_gets_no_credit(sqlite_store, cpu, freers):
    running = pod("small", cpu="1", node="w1"), pod("large", cpu="3", node="w1")
    live = Live(sqlite_store).apply(worker("w1", cpu="4"), *running, pod("a", cpu=cpu)).settle().wait(60)
    live.delete("Pod/default/small", "Pod/default/large", grace=0).settle()
    assert endings(live.cluster, "Pod/default/a") == [f"it started after {freers} freed capacity"]


@pytest.mark.parametrize("scheduler", ["default-scheduler", "volcano", "own"])
@pytest.mark.parametrize("other", [worker("w2"), worker("w2", cpu="500m")], ids=["unused", "too small"])
@pytest.mark.parametrize("order", [1, -1])
def test_recorded_start_is_credited_to_the_node_that_the_pod_got(tmp_path, scheduler, other, order):
    changes = added(*(other, worker("w3"))[::order])
    ending = recorded_wait(tmp_path, [], changes, schedulerName=scheduler)
    assert ending == "it started after node w3 was created"


@pytest.mark.parametrize(
    ("has_port", "ending"), [(False, "then it started"), (True, "it started after Pod small freed capacity")]
)
def test_the_only_job_that_ended_gets_credit_only_if_it_was_in_the_way(sqlite_store, has_port, ending):
    small = pod("small", cpu="1", node="w1", ports=PORT if has_port else [])
    web = pod("web", cpu=0, node="w1", ports=[] if has_port else PORT)
    live = Live(sqlite_store).apply(worker("w1", cpu="8"), worker("w2", cpu="4"), small, web)
    live.apply(pod("big", cpu="4", node="w2"), pod("a", cpu="4", ports=PORT)).settle().wait(60)
    live.delete("Pod/default/small", "Pod/default/web", grace=0).settle()
    assert endings(live.cluster, "Pod/default/a") == [ending]


def test_a_gang_that_grows_credits_no_node_on_which_it_already_runs(sqlite_store):
    live = Live(sqlite_store).apply(worker("w1"), *gang_of("a")).settle().wait(60)
    cordoned = (worker(name, unschedulable=True) for name in ("w1", "w2"))
    live.apply(*cordoned, trainer("b", group="g")).settle().wait(60)
    live.apply(worker("w1"), worker("w2")).settle()
    assert endings(live.cluster, GANG)[-1].endswith("after node w2 was uncordoned")


def test_refusal_that_comes_with_a_nomination_begins_a_wait_for_a_preemption(tmp_path):
    low = pod("low", cpu="1", nodeName="w1") | {"status": {"phase": "Running"}}
    urgent = trainer("urgent", priority=100)
    urgent["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    nominated = refused(urgent, "0/1 nodes are available: 1 Insufficient cpu.")
    nominated["status"]["nominatedNodeName"] = "w1"
    with observed(tmp_path, [*added(worker("w1"), low, urgent), *modified(nominated)]) as cluster:
        story = build_story_page(Excerpt(cluster, Ref.parse("Pod/default/urgent")), sees=always_visible)
    (wait,) = (each for each in story.items if each.details)
    assert wait.findings[0].code == "scheduling.preemption"
