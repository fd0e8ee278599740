"""whatif: cordons, drains and new nodes."""

import json

import pytest

from ganger.testing.manifests import budget
from support.objects.build import group, node, pod

WEB = {"app": "web"}


def owned(manifest, kind="ReplicaSet", name="web", version="apps/v1"):
    owner = {"apiVersion": version, "kind": kind, "name": name, "uid": name, "controller": True}
    manifest["metadata"]["ownerReferences"] = [owner]
    return manifest


def running(name, on="a", **fields):
    return pod(name, node=on, **fields) | {"status": {"phase": "Running"}}


def web(number):
    return [owned(running(f"web-{n}", gpu=1, labels=WEB)) for n in range(number)]


def with_status(manifest, **status):
    return manifest | {"status": status}


@pytest.fixture
def dump(folder):
    def write(*items, name="cluster.json"):
        (folder / name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        return ["whatif", "--from", name]

    return write


def refusal(ganger, *words):
    """The one line that follows the note on what was read."""
    told = ganger(*words)
    (line,) = [line for line in told.err.splitlines() if not line.startswith("read ")]
    assert (told.code, told.out) == (2, "")
    return line


def jobs_in(result):
    return {each["job"]: each for each in json.loads(result.out)["jobs"]}


def test_drain_moves_controlled_pods_and_leaves_daemonset_and_mirror_pods(ganger, dump):
    daemon = owned(running("agent"), "DaemonSet", "agent")
    mirror = owned(running("etcd"), "Node", "a", "v1")
    ask = dump(node("a", gpu=8), node("b", gpu=2), *web(3), daemon, mirror, running("bare"))

    told = ganger(*ask, "--drain", "a")
    assert told.code == 1
    assert "Pod default/bare, which would then be gone for good" in told.unwrapped
    assert "ReplicaSet default/web, which would then wait" in told.unwrapped
    assert "3 Pods    2 start on b, 1 waits" in told.out
    assert "ReplicaSet default/web would wait: " in told.out
    assert "kubectl drain needs --force, because Pod default/bare has no controller" in told.out
    assert "leave 2 DaemonSet or mirror Pods in place" in told.out


@pytest.mark.parametrize(
    "protection",
    [
        budget("web", labels=WEB, maxUnavailable=1),
        with_status(budget("web", labels=WEB, minAvailable=2), disruptionsAllowed=1),
        budget("web", labels={}, minAvailable=2),
    ],
    ids=["counted", "with a status", "empty selector"],
)
def test_pdb_allows_further_evictions_only_once_replacements_run(ganger, dump, protection):
    ask = dump(node("a", gpu=8), node("b", gpu=1), *web(3), protection)

    assert refusal(ganger, *ask, "--drain", "a").endswith(
        "cannot drain node a: PodDisruptionBudget default/web does not allow the eviction of "
        "Pod default/web-2: after 2 evictions, a replacement gets no node"
    )
    (job,) = jobs_in(ganger(*ask, "--drain", "a", "--add-nodes", "2", "--like", "b", "-o", "json")).values()
    assert (job["effect"], job["evicted"], job["nodes"]) == ("moves", 3, ["b", "b-1", "b-2"])


def test_drain_blocked_by_a_pdb_succeeds_with_a_loosened_pdb(ganger, dump):
    strict = with_status(budget("web", labels=WEB, minAvailable=2), disruptionsAllowed=0)
    ask = dump(node("a", gpu=8), node("b", gpu=8), *web(2), strict)
    dump(budget("web", labels=WEB, minAvailable=1), name="loose.json")

    assert "PodDisruptionBudget default/web does not allow" in refusal(ganger, *ask, "--drain", "a")
    assert "The drain would not finish" in ganger(*ask, "--drain", "a", "--for", "1m").out
    assert "2 start on b" in ganger(*ask, "--drain", "a", "-f", "loose.json").out


def test_a_pod_with_two_budgets_is_never_evicted(ganger, dump):
    budgets = [budget(name, labels=WEB, minAvailable=0) for name in "xy"]
    told = refusal(ganger, *dump(node("a", gpu=8), *web(1), *budgets), "--drain", "a")
    assert "more than one PodDisruptionBudget: default/x, default/y" in told


def test_drain_reports_a_gang_falling_below_its_min_count(ganger, dump):
    members = [owned(running(f"g-{on}", on, gpu=1, group="g"), "Job", "g", "batch/v1") for on in "ab"]
    ask = dump(*(node(name, gpu=1) for name in "abc"), group("g", 2), *members)

    told = ganger(*ask, "--drain", "node/a").out
    assert "1 starts on c" in told
    assert "PodGroup default/g would fall below its minimum (minCount 2), with 1 of 2 members left" in told
    job = jobs_in(ganger(*ask, "--drain", "a", "--cordon", "c", "-o", "json"))["Job/default/g"]
    assert (job["effect"], job["waiting"]) == ("waits", 1)


def test_drain_evicts_the_pod_of_an_operators_daemon_set(ganger, dump):
    daemon = owned(running("agent"), "DaemonSet", "agent", "example.com/v1")
    assert "interrupt DaemonSet default/agent" in ganger(*dump(node("a"), daemon), "--drain", "a").out


@pytest.mark.parametrize("version", ["apps/v1", "example.com/v1"])
def test_added_nodes_copy_daemonset_pods_but_not_the_cordon(ganger, dump, version):
    daemon = owned(running("agent", cpu="6"), "DaemonSet", "agent", version)
    waiting = [owned(pod(f"web-{n}", cpu="1")) for n in range(30)]
    ask = dump(node("a", cpu="8", unschedulable=True), daemon, *waiting)

    told = ganger(*ask, "--add-nodes", "2", "--like", "a").out
    assert told.startswith("Adding 2 nodes would let some Pods of ReplicaSet default/web start\n")
    assert "4 Pods Scheduled, on a-1, a-2" in told
    assert "web-" not in told.partition("Still waiting")[0]


def test_jobs_still_waiting_are_grouped_by_cause(ganger, dump):
    waiting = [pod(f"big-{n}", gpu=9 + n) for n in range(8)]
    for n in range(6):
        waiting.append(pod(f"rare-{n}"))
        amounts = {f"example.com/r{n}": "1"}
        waiting[-1]["spec"]["containers"][0]["resources"] = {"requests": amounts, "limits": amounts}
    ask = dump(node("a", gpu=8), *waiting)

    lines = ganger(*ask).unwrapped.partition("Still waiting\n")[2].splitlines()
    assert len(lines) == 5
    assert lines[0].startswith("  8 jobs, such as Pod/default/big-0: ")
    assert lines[-1] == "  3 more jobs with other causes (--all-waiting lists them)"
    assert ganger(*ask, "--all-waiting").out.partition("Still waiting\n")[2].count("Pod/default/") == 14


@pytest.mark.parametrize(
    ("words", "told"),
    [
        ("--cordon x", 'nodes "x" not found'),
        ("--drain a --drain x", 'nodes "x" not found'),
        ("--add-nodes 1 --like x", 'nodes "x" not found'),
        ("--add-nodes 0 --like a", "Invalid value: 0: must be from 1 to 5000"),
        ("--add-nodes 1", "give --add-nodes N and --like NODE together"),
        ("--like a", "give --add-nodes N and --like NODE together"),
    ],
)
def test_whatif_rejects_unknown_nodes_and_bad_add_nodes_options(ganger, dump, words, told):
    assert told in refusal(ganger, *dump(node("a")), *words.split())


def test_replacement_of_a_drained_pod_gets_new_ephemeral_claims(memory_cluster, ganger, dump):
    fast = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "fast"}}
    fast |= {"provisioner": "example.com/disk", "volumeBindingMode": "WaitForFirstConsumer"}
    asked = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    volume = {
        "name": "tmp",
        "ephemeral": {"volumeClaimTemplate": {"spec": asked | {"storageClassName": "fast"}}},
    }
    dump(
        fast,
        node("a", labels=WEB),
        owned(pod("web-0", volumes=[volume], nodeSelector=WEB)),
        name="first.json",
    )
    ganger("whatif", "-f", "first.json", "--save", "one")

    told = ganger(
        "--cluster", "one", "whatif", "--add-nodes", "1", "--like", "a", "--drain", "a", "--save", "two"
    )
    assert "1 starts on a-1" in told.out, told
    assert ganger("--cluster", "two", "log", "verify").code == 0


def test_jobs_that_differ_only_in_their_images_have_one_cause(ganger, dump):
    waiting = [pod(f"big-{n}", gpu=9) for n in range(30)]
    for n, each in enumerate(waiting):
        each["spec"]["containers"][0]["image"] = f"example.com/job-{n}"

    assert "\n  30 jobs, such as " in ganger(*dump(node("a", gpu=8), *waiting)).out


def test_jobs_that_different_rules_keep_waiting_do_not_share_a_cause(ganger, dump):
    waiting = [pod(pool, nodeSelector={"pool": pool}) for pool in ("red", "blue")]

    told = ganger(*dump(node("a", gpu=8), *waiting)).unwrapped.partition("Still waiting")[2]
    assert "pool=red" in told
    assert "pool=blue" in told
