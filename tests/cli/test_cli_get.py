"""get and describe: objects as people read them."""

import json
from typing import Any

import pytest
import yaml
from rich.text import Text

from ganger.domain.kube.times import rfc3339
from ganger.tables.unsafe_characters import replace_unsafe_characters
from support.commands.cli_world import Ganger, Golden, MemoryCluster
from support.objects.build import VIRTUAL_START_US, group, node, pod

REST = """
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: urgent}
value: 1000
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: keep}
spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}
---
apiVersion: v1
kind: Namespace
metadata: {name: team-a}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: Workload
metadata: {name: job}
spec:
  podGroupTemplates:
    - {name: workers, schedulingPolicy: {gang: {minCount: 4}}}
---
apiVersion: scheduling.k8s.io/v1alpha3
kind: CompositePodGroup
metadata: {name: whole}
spec:
  workloadRef: {workloadName: job, templateName: workers}
  schedulingPolicy: {gang: {minGroupCount: 2}}
"""

TABLES = [
    pytest.param("pods", [], id="pods"),
    pytest.param("pods", ["-o", "wide"], id="pods-wide"),
    pytest.param("pods", ["-A"], id="pods-all-namespaces"),
    pytest.param("podgroups", [], id="podgroups"),
    pytest.param("nodes", [], id="nodes"),
    pytest.param("nodes", ["-o", "wide"], id="nodes-wide"),
    pytest.param("pods,podgroups", [], id="two-kinds"),
]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("kinds", "options"), TABLES)
def test_get_prints_golden_tables_of_pods_podgroups_and_nodes(
    memory_cluster: MemoryCluster,
    ganger: Ganger,
    golden: Golden,
    kinds: str,
    options: list[str],
    request: pytest.FixtureRequest,
) -> None:
    table = ganger.out("get", kinds, *options, "--at", memory_cluster.position)

    golden(f"get-{request.node.callspec.id}", table)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "kind", ["priorityclasses", "poddisruptionbudgets", "namespaces", "workloads", "compositepodgroups"]
)
def test_get_prints_golden_tables_of_other_kinds(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, kind: str
) -> None:
    memory_cluster.apply(*yaml.safe_load_all(REST))

    golden(f"get-{kind}", ganger.out("get", kind, "--at", memory_cluster.position))


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "target", ["podgroup/big", "pod/big-0", "pod/held", "pod/trainer-0", "node/n1", "node/n2"]
)
def test_describe_prints_golden_output_for_pods_podgroups_and_nodes(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, target: str
) -> None:
    told = ganger.out("describe", *target.split("/"), "--at", memory_cluster.position)

    golden(f"describe-{target.replace('/', '-')}", told)


def test_describe_shows_the_manifest_of_other_kinds(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    memory_cluster.apply(*yaml.safe_load_all(REST))

    golden("describe-workload", ganger.out("describe", "workload", "job", "--at", memory_cluster.position))


@pytest.mark.parametrize("word", ["pod", "PODS", "po", "Pod", "pods"])
def test_get_accepts_plural_short_and_uppercase_kind_names(
    memory_cluster: MemoryCluster, ganger: Ganger, word: str
) -> None:
    assert ganger.out("get", word, "held", "-o", "name") == "pod/held\n"


@pytest.mark.parametrize(
    ("words", "names"),
    [
        pytest.param(["pg"], ["podgroup/big", "podgroup/few", "podgroup/trainer"], id="all"),
        pytest.param(["pg", "few", "big"], ["podgroup/few", "podgroup/big"], id="by name"),
        pytest.param(["pg/few", "no/n1"], ["podgroup/few", "node/n1"], id="of several kinds"),
        pytest.param(["po", "-n", "team-a"], ["pod/other"], id="of another namespace"),
        pytest.param(["no", "-l", "zone=a"], ["node/n1"], id="by label"),
        pytest.param(["no", "-l", "zone!=a"], ["node/n2"], id="without a label"),
    ],
)
def test_get_selects_objects_by_name_namespace_and_label(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], names: list[str]
) -> None:
    assert ganger.out("get", *words, "-o", "name").split() == names


@pytest.mark.parametrize(("output", "read"), [("json", json.loads), ("yaml", yaml.safe_load)])
def test_get_prints_one_manifest_or_a_list_as_json_and_yaml(
    memory_cluster: MemoryCluster, ganger: Ganger, output: str, read: Any
) -> None:
    one = read(ganger.out("get", "pod", "trainer-0", "-o", output))
    several = read(ganger.out("get", "pods", "-o", output))

    assert (one["kind"], one["spec"]["nodeName"], one["status"]["phase"]) == ("Pod", "n1", "Running")
    assert one["metadata"]["creationTimestamp"] == rfc3339(VIRTUAL_START_US)
    assert (several["apiVersion"], several["kind"]) == ("v1", "List")
    assert [item["metadata"]["name"] for item in several["items"]] == [
        "big-0", "big-1", "few-0", "held", "trainer-0", "trainer-1",
    ]  # fmt: skip
    assert one in several["items"]


@pytest.mark.parametrize(
    ("at", "names"),
    [
        pytest.param("4", ["pod/trainer-0"], id="a position"),
        pytest.param(rfc3339(VIRTUAL_START_US), ["pod/trainer-0", "pod/trainer-1"], id="a time"),
        pytest.param("-0s", ["pod/big-0", "pod/big-1"], id="an age"),
    ],
)
def test_get_at_accepts_a_position_a_time_or_an_age(
    memory_cluster: MemoryCluster, ganger: Ganger, at: str, names: list[str]
) -> None:
    assert ganger.out("get", "pods", "--at", at, "-o", "name").split()[:2] == names


@pytest.mark.parametrize(
    ("words", "text"),
    [
        pytest.param(
            ["pods", "-n", "empty"],
            "No resources found in empty namespace.\nfound in namespaces default, team-a: use -n or -A",
            id="a namespace",
        ),
        pytest.param(
            ["pods", "-n", "empty", "-l", "app=x"], "No resources found in empty namespace.", id="labels"
        ),
        pytest.param(["pods", "-A", "-l", "app=x"], "No resources found", id="anywhere"),
        pytest.param(["pv"], "No resources found", id="cluster-wide"),
    ],
)
def test_get_without_matches_prints_no_resources_found_and_exits_0(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], text: str
) -> None:
    assert ganger("get", *words) == (0, "", f"{text}\n")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("words", "text"),
    [
        pytest.param(["get", "pod", "nope"], 'error: pods "nope" not found', id="no such object"),
        pytest.param(
            ["describe", "pg", "nope"], 'error: podgroups.scheduling.k8s.io "nope" not found', id="describe"
        ),
        pytest.param(
            ["get", "foo"], 'error: the server doesn\'t have a resource type "foo"', id="no such kind"
        ),
        pytest.param(["get", "pods", "--at", "9999"], "error: position 9999 is in the future", id="future"),
        pytest.param(
            ["get", "pods", "--at", "soon"],
            "error: invalid value for '--at': 'soon' must be a position (120), a time (02:00, yesterday "
            "14:30, 2026-12-17, or RFC 3339) or an age (2h) (see `ganger get --help`)",
            id="no moment",
        ),
        pytest.param(
            ["get", "pods", "--at", "-20000d"],
            "error: -20000d is before the log begins, at 2026-",
            id="too old",
        ),
        pytest.param(
            ["get", "pods", "-l", "a in (b"],
            "error: invalid value for '-l' / '--selector': 'a in (b': unable to parse requirement",
            id="no selector",
        ),
        pytest.param(["get", "pod", "held", "-A"], "error: give either names or -A and -l", id="both ways"),
        pytest.param(["describe", "pods"], "error: give objects as KIND NAME or KIND/NAME", id="all"),
        pytest.param(
            ["get", "pod/a/b/c"], "error: 'pod/a/b/c' is not of the form KIND/NAME", id="too many slashes"
        ),
        pytest.param(["get", "pod/a", "b"], "error: 'b' is not of the form KIND/NAME", id="two ways to name"),
    ],
)
def test_get_and_describe_reject_unknown_objects_and_bad_arguments(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], text: str
) -> None:
    assert ganger.error(*words).startswith(text)


def test_get_fails_on_a_missing_store_and_does_not_create_it(ganger: Ganger, folder: Any) -> None:
    assert ganger.error("get", "pods") == (
        "error: store ganger.db does not exist: check the path, or create it with `ganger apply`; "
        "for your own cluster, use --context NAME; to read a file, use -f FILE (whatif: --from FILE)"
    )
    assert not list(folder.iterdir())


def test_unknown_cluster_error_lists_the_existing_clusters(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    assert ganger.error("--cluster", "east", "get", "pods") == (
        "error: cluster 'east' does not exist in ganger.db; it has: default"
    )


def test_get_nodes_has_a_column_for_each_vendors_gpu_resource(folder: Any, ganger: Ganger) -> None:
    mixed = node("mixed", gpu=4)
    mixed["status"]["allocatable"]["amd.com/gpu"] = "2"
    memory_cluster = MemoryCluster(folder).apply(mixed, group("g", 1), pod("a", gpu=1, group="g")).wait(1)

    header, row = ganger.out("get", "nodes", "--at", memory_cluster.position).splitlines()
    memory_cluster.store.close()

    assert header.split() == [
        "NAME",
        "STATUS",
        "PODS",
        "CPU",
        "MEMORY",
        "AMD.COM/GPU",
        "NVIDIA.COM/GPU",
        "AGE",
    ]
    assert row.split()[5:7] == ["0/2", "1/4"]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("letter", ["\x1b", "\x07", "\r", "\x7f", "\x9b"], ids=ascii)
def test_output_escapes_terminal_control_characters(
    memory_cluster: MemoryCluster, ganger: Ganger, letter: str
) -> None:
    orders = f"{letter}[31mred"
    memory_cluster.apply(node("n9") | {"metadata": {"name": "n9", "annotations": {"note": orders}}})
    described = ganger.out("describe", "node", "n9")

    assert letter not in described
    assert "[31mred" in described
    assert letter not in ganger.error("get", "pods", f"x{orders}")
    shown = json.loads(ganger.out("get", "node", "n9", "-o", "json"))
    assert shown["metadata"]["annotations"]["note"] == orders


def test_escaping_control_characters_preserves_unicode_and_styles() -> None:
    text = Text("a\x1bb").append("c", style="red")
    assert replace_unsafe_characters("größe 🙂\tis\nfine") == "größe 🙂\tis\nfine"
    text.plain = replace_unsafe_characters(text.plain)
    assert (text.plain, [(each.start, each.end) for each in text.spans]) == ("a␛bc", [(3, 4)])
