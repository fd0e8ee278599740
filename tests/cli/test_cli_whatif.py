"""`ganger whatif`: the jobs that a change would affect."""

import json
from pathlib import Path

import pytest
import yaml

from support.commands.cli_world import Ganger, Golden, MemoryCluster
from support.objects.build import composite, group, node, pod

NOW = "2026-01-01T00:01:30Z"


@pytest.fixture
def more(folder: Path) -> str:
    """The path of a manifest of one more node."""
    (folder / "n3.yaml").write_text(yaml.safe_dump(node("n3", gpu=8)))
    return "n3.yaml"


def test_whatif_at_a_past_position_prints_golden_differences(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, more: str
) -> None:
    found = ganger("whatif", "--at", "5", "-f", more, "--delete", "pod/trainer-0")

    assert (found.code, found.err) == (1, "")
    golden("whatif-past", found.out)


def test_whatif_adding_a_node_at_the_log_end_prints_golden_output(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, more: str
) -> None:
    golden("whatif", ganger("whatif", "--at", NOW, "-f", more).out)


def test_whatif_shows_the_preemption_caused_by_a_high_priority_pod(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, folder: Path
) -> None:
    high = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "high"}}
    vip = pod("vip", gpu=8, priorityClassName="high")
    (folder / "vip.yaml").write_text(yaml.safe_dump_all([high | {"value": 1000}, vip]))

    golden("whatif-eviction", ganger("whatif", "--at", NOW, "-f", "vip.yaml").out)


@pytest.mark.parametrize("name", ["node", "node-before-its-pods-end"])
def test_whatif_deleting_a_node_reports_its_gang_as_affected(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, name: str
) -> None:
    span = [] if name == "node" else ["--for", "10s"]
    found = ganger("whatif", "--at", NOW, "--delete", "node/n1", *span)

    assert found.code == 1
    golden(f"whatif-{name}", found.out)


def test_whatif_reports_podgroups_and_composites_falling_below_minimum(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    below = {
        "parentCompositePodGroupName": "tree",
        "workloadRef": {"workloadName": "job", "templateName": "a"},
    }
    memory_cluster.apply(
        node("n4"),
        node("n5"),
        composite("tree", 2),
        group("left", 1, **below),
        pod("left-0", group="left", node="n4"),
        group("right", 2, **below),
        *(pod(f"right-{number}", group="right", node=f"n{number}") for number in (4, 5)),
    ).wait(1)
    found = ganger("whatif", "--delete", "node/n5")

    assert found.code == 1
    assert (
        "default/tree would fall below its minimum (minGroupCount 2), with 1 of 2 groups left\n"
        "PodGroup default/right would fall below its minimum (minCount 2), with 1 of 2 members left\n"
    ) in found.unwrapped


def test_whatif_reports_pods_that_a_noexecute_taint_would_evict(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, folder: Path
) -> None:
    tainted = node("n1", gpu=8, labels={"zone": "a"}, taints=[{"key": "broken", "effect": "NoExecute"}])
    (folder / "n1.yaml").write_text(yaml.safe_dump(tainted))
    found = ganger("whatif", "--at", NOW, "-f", "n1.yaml")

    assert found.code == 1
    golden("whatif-taint", found.out)


def test_whatif_without_changes_reports_no_difference_and_exits_0(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    found = ganger("whatif", "--at", NOW)

    assert found.code == 0
    golden("whatif-same", found.out)


def test_whatif_reports_being_cut_off_by_its_deadline(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, more: str
) -> None:
    golden("whatif-cut-off", ganger("whatif", "--at", NOW, "-f", more, "--deadline", "0").out)


def test_whatif_json_lists_changes_fork_point_and_differences(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path, more: str
) -> None:
    (folder / "gone").mkdir()
    (folder / "gone" / "big.yaml").write_text(yaml.safe_dump(pod("big-0")))
    found = ganger("whatif", "--at", NOW, "-f", more, "--delete-file", "gone", "--for", "1m", "-o", "json")

    told = json.loads(found.out)
    assert told["changes"] == ["Pod/default/big-0 deleted", "Node/n3 created"]
    assert told["fork"] == {"position": int(memory_cluster.position), "time": "2026-01-01T00:01:30.000000Z"}
    assert told["until"] == "2026-01-01T00:02:30.000000Z"
    (big,) = told["differences"]
    assert (big["entity"], big["with"]["pods"]) == ("PodGroup/default/big", 1)


def test_whatif_lists_a_new_scheduler_config_as_a_change(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    document = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": {"filter": {"disabled": [{"name": "NodeResourcesFit"}]}}}],
    }
    (folder / "config.yaml").write_text(yaml.safe_dump(document))

    found = ganger("whatif", "--at", "5", "--config", "config.yaml")

    assert "\nWhat if  KubeSchedulerConfiguration configured\n" in found.out


def test_whatif_save_stores_the_fork_as_a_new_queryable_cluster(
    memory_cluster: MemoryCluster, ganger: Ganger, more: str
) -> None:
    found = ganger("whatif", "--at", "5", "-f", more, "--save", "try")

    assert found.err == "Saved as cluster try. Try: `ganger why -A --cluster try`\n"
    assert "is Scheduled" in ganger.out("--cluster", "try", "why", "pg/big")
    assert ganger("--cluster", "try", "log", "verify").code == 0
    again = ganger.error("whatif", "--save", "try")
    assert again.startswith("error: cluster 'try' is not empty")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("words", "told"),
    [
        pytest.param(["--for", "x"], "'x' must be a duration, such as 90s", id="no span"),
        pytest.param(["--for", f"{10**9}d"], "must be at most 36500d", id="no end"),
        pytest.param(["--save", ""], 'save: Invalid value: "": must be a lowercase', id="no cluster"),
        pytest.param(["--deadline", "x"], "is not a number of seconds, such as 5s or 0.5", id="no deadline"),
        pytest.param(["--at", "99"], "position 99 is in the future", id="the future"),
        pytest.param(["--delete", "pod/none"], 'pods "none" not found', id="nothing to delete"),
        pytest.param(["--delete", "pod"], "give objects as KIND NAME or KIND/NAME", id="no name"),
        pytest.param(["-f", "wrong.yaml"], "wrong.yaml, document 1, line 1: Node", id="a refused manifest"),
        pytest.param(["--config", "two.yaml"], "a configuration must be one document, not 2", id="two"),
    ],
)
def test_whatif_rejects_invalid_options_and_manifests(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path, words: list[str], told: str
) -> None:
    (folder / "wrong.yaml").write_text(yaml.safe_dump(node("N")))
    (folder / "two.yaml").write_text(yaml.safe_dump_all([node("a"), node("b")]))

    assert told in ganger.error("whatif", *words)


@pytest.mark.parametrize("at", [pytest.param([], id="now"), pytest.param(["--at", NOW], id="in the past")])
def test_whatif_accepts_a_manifest_with_foreign_uid_and_resource_version(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path, at: list[str]
) -> None:
    changed = node("n1", gpu=8)
    changed["metadata"] |= {"resourceVersion": "7351", "uid": "90bc6412-b19d-4948-9799-d03d4b94ac06"}
    (folder / "n1.yaml").write_text(yaml.safe_dump(changed))
    told = ganger("whatif", "-f", "n1.yaml", *at)
    assert told.code in (0, 1), told.err
    assert "Node/n1 " in told.out


def test_whatif_on_a_dump_gives_the_waiting_reason_after_the_change(ganger: Ganger, folder: Path) -> None:
    cluster = [node(f"n{number}", gpu=8) for number in range(3)]
    cluster += [pod(f"one-{number}", gpu=1, nodeName=f"n{number}") for number in range(3)]
    cluster += [group("gang", 3), *(pod(f"gang-{number}", gpu=8, group="gang") for number in range(3))]
    (folder / "cluster.yaml").write_text(
        yaml.safe_dump({"kind": "List", "apiVersion": "v1", "items": cluster})
    )
    told = ganger("whatif", "--delete", "pod/one-0", "--from", "cluster.yaml")
    assert (
        "\nStill waiting\n  PodGroup/default/gang: it needs 3 nodes with 8 nvidia.com/gpu free, and only 1"
        in told.out
    )


def test_dump_passed_with_f_is_applied_with_a_hint_to_use_from(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    dump = [node("n3", gpu=8), pod("old", nodeName="n3")]
    (folder / "dump.yaml").write_text(yaml.safe_dump_all(dump))
    found, named = (ganger(*source, "whatif", "-f", "dump.yaml") for source in ((), ("--store", "ganger.db")))

    assert "dump.yaml looks like a saved cluster" in found.err
    assert "use --from dump.yaml" in found.err
    assert (found.code, named.code, named.err) == (1, 1, "")
    assert "Node/n3 created" in found.out
