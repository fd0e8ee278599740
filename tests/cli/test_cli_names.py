"""Names of objects in command lines: the same everywhere, as users know them and as ganger prints them."""

import json
from pathlib import Path

import pytest

from ganger import open as open_cluster
from support.commands.cli_world import Ganger
from support.objects.build import group, node, pod
from support.objects.job_objects import batch_job
from support.paths import REPO

CLUSTER = [
    node("n1", gpu=8),
    group("llama", 2, namespace="research"),
    *(pod(f"llama-{number}", gpu=8, group="llama", namespace="research") for number in range(2)),
    group("twin", 1, namespace="a"),
    group("twin", 1, namespace="b"),
]
READING = ("why", "history", "describe")


@pytest.fixture
def file(folder: Path) -> str:
    """A file with a gang in the namespace `research`."""
    path = folder / "cluster.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": CLUSTER}))
    return str(path)


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize("command", READING)
@pytest.mark.parametrize(
    ("words", "noted"),
    [
        pytest.param(["podgroup/research/llama"], False, id="KIND/NAMESPACE/NAME"),
        pytest.param(["PodGroup", "research/llama"], False, id="as the answer begins"),
        pytest.param(["podgroup/llama", "-n", "research"], False, id="KIND/NAME"),
        pytest.param(["podgroup/llama"], True, id="in the one namespace that has it"),
        pytest.param(["llama"], True, id="NAME"),
        pytest.param(["research/llama"], True, id="NAMESPACE/NAME"),
        pytest.param(["Llama"], True, id="capitals"),
    ],
)
def test_commands_resolve_every_form_of_an_objects_name(
    ganger: Ganger, file: str, command: str, words: list[str], noted: bool
) -> None:
    told = ganger(command, *words, "-f", file)
    assert told.code in (0, 1), told.err
    assert "llama" in told.out
    assert ("llama is podgroup/research/llama\n" in told.err) is noted


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("command", READING)
@pytest.mark.parametrize(
    ("words", "text"),
    [
        pytest.param(
            ["llama", "-n", "reserch"],
            "nothing in namespace reserch has 'llama' in its name; elsewhere: podgroup/llama -n research",
            id="a part of a name",
        ),
        pytest.param(
            ["podgroup/llama", "-n", "reserch"],
            '"llama" not found; found in namespace research',
            id="with a kind",
        ),
        pytest.param(["podgroup/twin"], '"twin" not found; found in namespaces a, b', id="several"),
        pytest.param(["lamma"], "in its name; similar: podgroup/llama -n research", id="misspelt"),
    ],
)
def test_not_found_error_suggests_other_namespaces_and_similar_names(
    ganger: Ganger, file: str, command: str, words: list[str], text: str
) -> None:
    told = ganger(command, *words, "-f", file)
    assert (told.code, told.out) == (2, "")
    assert told.err.endswith(f"{text}\n")


@pytest.mark.parametrize("command", READING)
def test_file_given_as_an_argument_fails_with_a_hint_to_use_f(
    ganger: Ganger, file: str, command: str
) -> None:
    assert ganger.error(command, "llama", file).startswith(f"error: for a file, use -f {file} ")


def test_why_claims_no_binding_time_or_cause_for_a_saved_bound_pod(ganger: Ganger, folder: Path) -> None:
    """When it got that is not in the log, and another scheduler may have chosen it."""
    (folder / "pod.json").write_text(json.dumps(pod("web", nodeName="n1")))
    told = ganger("why", "web", "-f", "pod.json").out
    assert "spec.nodeName" not in told
    assert "Since" not in told


def test_get_podgroups_shows_a_gated_volcano_gang_as_gated(ganger: Ganger) -> None:
    volcano = Path(__file__).resolve().parents[2] / "examples" / "clusters" / "volcano.json"
    (_, row) = ganger("get", "podgroups", "-f", str(volcano)).out.splitlines()
    assert row.split()[5:7] == ["Gated", "gated"]


def test_get_and_describe_link_kai_pods_to_their_podgroup(ganger: Ganger) -> None:
    kai = str(Path(__file__).resolve().parents[2] / "examples" / "clusters" / "kai.json")
    header, *rows = ganger("get", "pods", "-f", kai).out.splitlines()
    assert "GROUP" in header
    assert {row.split()[2] for row in rows} == {"train"}
    assert f"  {rows[0].split()[0]} " in ganger("describe", "podgroup", "train", "-f", kai).out


def test_get_and_whatif_need_the_namespace_and_hint_at_the_right_one(ganger: Ganger, file: str) -> None:
    assert "llama" in ganger("get", "podgroup/research/llama", "--from", file).out
    missing = "not found; found in namespace research\n"
    assert ganger("get", "podgroup/llama", "--from", file).err.endswith(missing)
    assert ganger("whatif", "--delete", "podgroup/llama", "--from", file).err.endswith(missing)
    assert "llama" in ganger("whatif", "--delete", "podgroup/research/llama", "--from", file).out
    empty = "No resources found in default namespace.\nfound in namespaces a, b, research: use -n or -A\n"
    assert ganger("get", "podgroups", "--from", file).err.endswith(empty)


def test_typo_in_a_short_name_suggests_the_real_name(ganger) -> None:
    assert (
        "similar: podgroup/llm" in ganger("why", "lmm", "-f", str(REPO / "examples/clusters/native.json")).err
    )


@pytest.mark.parametrize("command", ["why", "history"])
@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (["huge-modle"], "similar: job/huge-model -n team"),
        (["huge", "-n", "tema"], "elsewhere: job/huge-model -n team"),
    ],
)
def test_not_found_error_also_suggests_jobs_without_pods(ganger, folder, command, words, hint):
    (folder / "jobs.json").write_text(json.dumps({"kind": "List", "items": [batch_job("huge-model")]}))
    assert ganger(command, *words, "--from", "jobs.json").err.endswith(f"in its name; {hint}\n")


def test_why_at_a_past_time_on_a_dump_points_to_ganger_record(ganger):
    error = ganger("why", "llm", "--at", "-1h", "-f", str(REPO / "examples/clusters/native.json")).err
    assert error.endswith("run `ganger record`, and ask without -f or --context\n")


@pytest.mark.parametrize(
    ("word", "meant"),
    [
        ("export", "log export"),
        ("bakup", "db backup"),
        ("explain", "why"),
        ("logs", "history"),
        ("rollout", "history"),
        ("status", "get all"),
        ("cluster-info", "get nodes"),
        ("top", "report"),
        ("rej", "rejections"),
        ("WHY", "why"),
    ],
)
def test_an_unknown_command_names_the_nearest(ganger: Ganger, word: str, meant: str) -> None:
    assert f"Did you mean {meant!r}?" in ganger.error(word)


@pytest.mark.parametrize(
    ("words", "form"),
    [
        ("get pods --sort-by=.metadata.name", "sort the output of -o json"),
        ("delete pod a --force", "--grace-period=0 alone"),
        ("version --client", "leave it out"),
    ],
)
def test_an_option_of_kubectl_names_what_to_do_instead(ganger: Ganger, words: str, form: str) -> None:
    assert form in ganger.error(*words.split())


@pytest.mark.parametrize(
    "words", ["get gangs", "describe gang llama", "history gang/llama", "why gang/llama"]
)
def test_gang_as_a_kind_points_to_podgroups(ganger: Ganger, file: str, words: str) -> None:
    done = ganger(*words.split(), "-f", file)
    assert done.code == 2
    assert "use podgroups" in done.err


@pytest.mark.parametrize("level", ["0", "1"])
@pytest.mark.parametrize("name", ["llama", "llama-0", "node/n1"])
def test_json_of_why_has_the_headline_of_the_text(ganger: Ganger, file: str, name: str, level: str) -> None:
    question = ("why", name, "--level", level, "-f", file)
    headline = json.loads(ganger(*question, "-o", "json").out)["headline"]
    assert headline == ganger(*question).out.replace("\n    ", " ").splitlines()[0]


def test_python_does_not_read_a_file_again_for_a_namespace(file: str) -> None:
    with open_cluster(file) as cluster:
        Path(file).unlink()
        assert cluster.why("b/twin").object.subject == "PodGroup/b/twin"
