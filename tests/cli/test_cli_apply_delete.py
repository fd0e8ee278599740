"""apply and delete: what they take, what they say, and that a refusal leaves nothing behind."""

from pathlib import Path

import pytest
import yaml

from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from support.commands.cli_world import Ganger, MemoryCluster
from support.objects.build import Manifest, group, node, pod


def as_yaml(*manifests: Manifest) -> str:
    return yaml.safe_dump_all(manifests)


def head(folder: Path) -> int:
    store = open_store(str(folder / "ganger.db"), create=False)
    try:
        return LogReader(store, "default").head().position
    finally:
        store.close()


def test_apply_prints_created_unchanged_or_configured_per_object(ganger: Ganger, folder: Path) -> None:
    manifests = [node("n1"), group("g", 2), pod("a", group="g")]
    (folder / "all.yaml").write_text(as_yaml(*manifests))

    assert ganger.out("apply", "-f", "all.yaml") == "node/n1 created\npodgroup/g created\npod/a created\n"
    assert (
        ganger.out("apply", "-f", "all.yaml") == "node/n1 unchanged\npodgroup/g unchanged\npod/a unchanged\n"
    )
    assert head(folder) == 3
    assert ganger.out("apply", "-f", "-", stdin=as_yaml(group("g", 1))) == "podgroup/g configured\n"
    assert head(folder) == 4


def test_apply_reads_several_files_and_folders_recursing_only_with_flag(ganger: Ganger, folder: Path) -> None:
    (folder / "b" / "deeper").mkdir(parents=True)
    (folder / "b" / "2.yml").write_text(as_yaml(node("n2"), node("n3")))
    (folder / "b" / "1.json").write_text('{"apiVersion": "v1", "kind": "List", "items": []}')
    (folder / "b" / "notes.txt").write_text("not read")
    (folder / "b" / "deeper" / "n4.yaml").write_text(as_yaml(node("n4")))
    (folder / "a.yaml").write_text(as_yaml(node("n1")))

    assert (
        ganger.out("apply", "-f", "a.yaml", "-f", "b")
        == "node/n1 created\nnode/n2 created\nnode/n3 created\n"
    )
    assert ganger.out("apply", "-R", "-f", "b", "a.yaml").splitlines() == [
        "node/n2 unchanged", "node/n3 unchanged", "node/n4 created", "node/n1 unchanged",
    ]  # fmt: skip


def test_namespace_flag_fills_a_missing_namespace_and_rejects_a_mismatch(ganger: Ganger) -> None:
    nameless = pod("a")
    del nameless["metadata"]["namespace"]

    assert ganger.out("apply", "-n", "team-a", "-f", "-", stdin=as_yaml(nameless)) == "pod/a created\n"
    assert ganger.out("get", "pods", "-n", "team-a", "-o", "name") == "pod/a\n"
    assert "does not match the namespace" in ganger.error(
        "apply", "-n", "team-b", "-f", "-", stdin=as_yaml(pod("a"))
    )


@pytest.mark.parametrize("exists", [pytest.param(True, id="a store"), pytest.param(False, id="no store")])
def test_apply_dry_run_logs_no_event_and_creates_no_store(ganger: Ganger, folder: Path, exists: bool) -> None:
    if exists:
        ganger.out("apply", "-f", "-", stdin=as_yaml(node("n1")))
    answer = ganger.out("apply", "--dry-run", "-f", "-", stdin=as_yaml(node("n1"), pod("a")))

    assert answer.splitlines() == [
        f"node/n1 {'unchanged' if exists else 'created'} (dry run)",
        "pod/a created (dry run)",
    ]
    assert (folder / "ganger.db").exists() is exists
    assert not exists or head(folder) == 1


def test_apply_prints_unknown_field_warning_on_stderr_and_succeeds(ganger: Ganger) -> None:
    unknown = pod("a")
    unknown["spec"]["colour"] = "red"

    result = ganger("apply", "-f", "-", stdin=as_yaml(unknown))

    assert result == (0, "pod/a created\n", 'Warning: unknown field "spec.colour"\n')


@pytest.mark.parametrize(
    ("text", "error"),
    [
        pytest.param(
            "a: 1\nb: [1\nc: 2\n",
            "bad.yaml, document 1, line 3, column 2: did not find expected ',' or ']'",
            id="malformed YAML",
        ),
        pytest.param(
            "{}\n---\na: 1\na: 2\n",
            "bad.yaml, document 2, line 4, column 1: duplicate key 'a'",
            id="a key twice",
        ),
        pytest.param("- 1\n", "bad.yaml, document 1, line 1: must be an object with fields", id="a list"),
        pytest.param("# nothing\n", "no objects found in bad.yaml", id="nothing"),
        pytest.param(
            f"{as_yaml(node('n1'))}---\napiVersion: v1\nkind: Foo\nmetadata: {{name: x}}\n",
            'no matches for kind "Foo" in version "v1"',
            id="unknown kind",
        ),
        pytest.param(
            as_yaml(node("n1"), group("g", -1)),
            'PodGroup.scheduling.k8s.io "g" is invalid: spec.schedulingPolicy.gang.minCount:'
            " Invalid value: -1: must be greater than or equal to 1",
            id="a number out of range",
        ),
        pytest.param(
            as_yaml(node("n1"), pod("a", cpu="-1")), 'Pod "a" is invalid: spec.containers[0]', id="a quantity"
        ),
        pytest.param(as_yaml(node("n1"), pod("A", node="n1")), "metadata.name: Invalid value", id="a name"),
    ],
)
def test_apply_stores_nothing_if_any_manifest_is_invalid(
    ganger: Ganger, folder: Path, text: str, error: str
) -> None:
    ganger.out("apply", "-f", "-", stdin=as_yaml(node("first")))
    (folder / "bad.yaml").write_text(text)

    said = ganger.error("apply", "-f", "bad.yaml")

    assert said.startswith("error: ")
    assert error in said
    assert "bad.yaml" in said
    assert head(folder) == 1


def test_apply_error_names_the_file_document_and_line(ganger: Ganger, folder: Path) -> None:
    (folder / "good.yaml").write_text(as_yaml(node("n1")))
    (folder / "bad.yaml").write_text(f"{as_yaml(node('n2'))}---\n{as_yaml(group('g', 0))}")

    assert ganger.error("apply", "-f", "good.yaml", "-f", "bad.yaml").startswith(
        "error: bad.yaml, document 2, line 14: PodGroup"
    )


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("words", "error"),
    [
        pytest.param(["apply"], "error: no manifests given: use -f PATH", id="apply nothing"),
        pytest.param(["apply", "-f", "nope.yaml"], "error: nope.yaml does not exist", id="file"),
        pytest.param(["delete"], "error: nothing to delete", id="delete nothing"),
        pytest.param(["delete", "pods"], "error: no name given: name the pods to delete", id="delete all"),
        pytest.param(["delete", "pod", "a", "-f", "-"], "error: give either names or -f", id="both ways"),
        pytest.param(["delete", "pod", "nope"], 'error: pods "nope" not found', id="no such object"),
        pytest.param(["delete", "pod", "held", "nope"], 'error: pods "nope" not found', id="one of two"),
        pytest.param(
            ["delete", "pod", "held", "--grace-period", str(2**63)],
            f"error: invalid value for '--grace-period': {2**63}",
            id="more grace than 64 bits hold",
        ),
        pytest.param(
            ["delete", "pod", "held", "--grace-period", "-1"],
            "error: invalid value for '--grace-period': -1",
            id="grace",
        ),
    ],
)
def test_invalid_apply_or_delete_arguments_fail_and_change_nothing(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], error: str
) -> None:
    before = memory_cluster.cluster.log.head()

    assert ganger.error(*words).startswith(error)
    assert memory_cluster.cluster.log.head() == before


@pytest.mark.parametrize(
    "words",
    [
        pytest.param(["pod", "held", "few-0"], id="KIND NAME NAME"),
        pytest.param(["pod/held", "po/few-0"], id="KIND/NAME"),
        pytest.param(["-f", "-"], id="manifests"),
    ],
)
def test_delete_accepts_names_kind_slash_name_or_manifests(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str]
) -> None:
    manifests = as_yaml(pod("held"), pod("few-0"))

    assert ganger.out("delete", *words, stdin=manifests) == 'pod "held" deleted\npod "few-0" deleted\n'
    names = ganger.out("get", "pods", "-o", "name").split()
    assert not {"pod/held", "pod/few-0"} & set(names)


def test_deleted_bound_pod_stays_terminating_unless_grace_period_is_0(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    assert ganger.out("delete", "pod", "trainer-0", "--grace-period", "5") == 'pod "trainer-0" deleted\n'
    memory_cluster.cluster.refresh()

    shown = ganger.out("get", "pod", "trainer-0", "-o", "yaml")
    assert yaml.safe_load(shown)["metadata"]["deletionGracePeriodSeconds"] == 5
    assert "Terminating" in ganger.out("get", "pod", "trainer-0")
    assert ganger.out("delete", "pod", "trainer-0", "--grace-period", "0") == 'pod "trainer-0" deleted\n'
    assert 'pods "trainer-0" not found' in ganger.error("get", "pod", "trainer-0")


def test_deleted_pod_group_with_running_pods_remains_with_a_note(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    assert ganger("delete", "pg", "trainer") == (
        0, 'podgroup "trainer" deleted\n', 'podgroup "trainer" stays until its Pods have finished\n',
    )  # fmt: skip
    assert "podgroup/trainer" in ganger.out("get", "pg", "-o", "name")


def test_delete_with_ignore_not_found_skips_missing_objects(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    assert ganger.out("delete", "pod", "nope", "held", "--ignore-not-found") == 'pod "held" deleted\n'


def test_a_dry_run_deletes_nothing(memory_cluster: MemoryCluster, ganger: Ganger) -> None:
    assert ganger.out("delete", "pod", "held", "--dry-run") == 'pod "held" deleted (dry run)\n'
    assert ganger.out("get", "pod", "held", "-o", "name") == "pod/held\n"


@pytest.mark.parametrize(
    ("manifest", "error"),
    [
        ("apiVersion: v1\nkind: Pod\n", "metadata.name: Required value"),
        ("apiVersion: v1\nkind: Pod\nmetadata: {name: [a]}\n", "metadata.name: Required value"),
        ("apiVersion: v1\nkind: Foo\nmetadata: {name: a}\n", 'no matches for kind "Foo"'),
    ],
)
def test_delete_rejects_manifests_without_a_name_or_of_unknown_kind(
    memory_cluster: MemoryCluster, ganger: Ganger, manifest: str, error: str
) -> None:
    assert error in ganger.error("delete", "-f", "-", stdin=manifest)
