"""`whatif --require-start`, the remedies of a submitted job, and kinds that ganger does not know."""

import json
from pathlib import Path

import pytest
import yaml

import ganger as library
from ganger.whatif.unknown_kinds import is_job_of_unknown_kind
from support.objects.build import node, pod
from support.running.threaded_server import serving

GPU = "nvidia.com/gpu"
NODES = [node("a", gpu=8), node("b", gpu=8)]


def job(name="train", pods=1, gpus=8, **spec):
    main = {"name": "main", "image": "app", "resources": {"limits": {GPU: gpus}}}
    template = {"spec": {"restartPolicy": "Never", "containers": [main]}}
    spec = {"parallelism": pods, "template": template, **spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def custom(spec, api="serving.example.com/v1", kind="Model"):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": "owl"}, "spec": spec}


def namespace(name):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def running(gpu=0):
    found = pod("old", gpu=gpu)
    found["spec"]["nodeName"] = "a"
    return {**found, "status": {"phase": "Running"}}


MODEL = custom({"predictor": {"model": {"resources": {"limits": {GPU: 16}}}}})
ALONE = [*NODES, running(), namespace("default")]


@pytest.fixture
def ask(ganger):
    def run(manifests, *options, cluster=ALONE):
        Path("cluster.yaml").write_text(yaml.safe_dump_all(cluster))
        source = () if "--server" in options else ("--from", "cluster.yaml")
        return ganger("whatif", "-f", "-", *source, *options, stdin=yaml.safe_dump_all(manifests))

    return run


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("manifests", "code", "first"),
    [
        pytest.param([job()], 0, "Job default/train would start", id="starts"),
        pytest.param([job(pods=3)], 1, "Job default/train would not start right away: ", id="too large"),
        pytest.param([job(), job("b")], 0, "All 2 submitted jobs would start", id="both start"),
        pytest.param([job(), job("b", gpus=9)], 1, "1 of 2 submitted jobs would not start", id="one waits"),
        pytest.param([MODEL], 2, "Cannot tell whether Model default/owl would start: ", id="unknown"),
        pytest.param([job(), MODEL], 2, "Cannot tell whether 1 of 2 submitted jobs", id="one unknown"),
        pytest.param([job(gpus=9), MODEL], 1, "1 of 2 submitted jobs would not", id="no outweighs unknown"),
        pytest.param([node("c")], 2, "Cannot tell whether a job would start: no job was found", id="no job"),
    ],
)
def test_require_start_exit_code_matches_the_verdict_in_the_first_line(ask, manifests, code, first):
    told = ask(manifests, "--require-start")
    assert (told.code, told.out[: len(first)]) == (code, first)
    assert ask(manifests, "--require-start", "-o", "json").code == code


@pytest.mark.parametrize("pods", [1, 3])
def test_whatif_reports_a_submitted_job_only_once(ask, pods):
    code, out, _ = ask([job(pods=pods)])
    assert code == 1
    assert out.count("default/train would") == 1
    assert ("\nNo other job would be affected\n" in out) == (pods == 1)
    assert "OBJECT" not in out
    assert "still be waiting" not in out


@pytest.mark.parametrize(("gpus", "code"), [(8, 2), (9, 1)])
def test_unread_pods_turn_would_start_into_cannot_tell(ask, gpus, code):
    cluster = [*ALONE, namespace("other")]
    told = ask([job(gpus=gpus)], "--require-start", "-o", "json", cluster=cluster)
    assert (told.code, json.loads(told.out)["submitted"][0]["starts"]) == (code, None if code == 2 else False)


def test_require_start_cannot_tell_from_one_namespace_of_a_real_cluster(ask):
    real = namespace("default")
    real["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    cluster = [*(each for each in ALONE if each["kind"] != "Namespace"), real]
    assert ask([job()], "--require-start", cluster=cluster).code == 2


def test_require_start_exits_2_if_the_deadline_stops_the_simulation(ask):
    told = ask([job(pods=3)], "--require-start", "--deadline", "0")
    assert told.code == 2
    assert "the deadline stopped the simulation before an answer" in told.unwrapped.splitlines()[0]
    assert ask([job(suspend=True)], "--require-start", "--deadline", "0").code == 1


@pytest.mark.parametrize(
    ("manifest", "change"),
    [
        pytest.param(job(pods=3), "In the manifest, set spec.parallelism to 2", id="size"),
        pytest.param(job(suspend=True), "In the manifest, set spec.suspend to false", id="suspended"),
        pytest.param(
            job(gpus=9), "in the template of Job train, if it can run with 8 nvidia.com/gpu", id="request"
        ),
    ],
)
def test_remedy_for_a_submitted_job_is_a_manifest_edit_not_a_command(ask, manifest, change):
    (told,) = json.loads(ask([manifest], "-o", "json").out)["submitted"]
    assert any(each["change"].endswith(change) for each in told["wouldHelp"]), told["wouldHelp"]
    assert not any(each["commands"] or each["loses"] for each in told["wouldHelp"])
    assert "  Would help   " in ask([manifest]).out


def test_remedy_for_a_submitted_pod_edits_it_instead_of_recreating_it(ask):
    (told,) = json.loads(ask([pod("p", gpu=9)], "-o", "json").out)["submitted"]
    assert told["wouldHelp"][0]["change"].endswith(
        "from 9 to 8 in Pod p, if it can run with 8 nvidia.com/gpu"
    )


def test_whatif_warns_if_the_submitted_job_already_exists(ask):
    assert "  Warning      this Job exists already" in ask([job()], cluster=[*ALONE, job()]).out


def test_remedy_for_an_existing_node_includes_its_kubectl_command(ask):
    cordoned = {**NODES[1], "spec": {"unschedulable": True}}
    assert "kubectl uncordon b" in ask([job(pods=2)], cluster=[NODES[0], cordoned, *ALONE[2:]]).out


def test_unknown_job_kind_gives_cannot_tell_instead_of_no_effect(ask):
    code, out, _ = ask([MODEL], "-n", "team")
    assert code == 1
    assert out.startswith("Cannot tell whether Model team/owl would start: ")
    assert "jobs affected" not in out


def test_manifest_of_an_unknown_kind_is_rejected_without_a_name(ask):
    code, _, err = ask([{**MODEL, "metadata": None}, job()])
    assert code == 2
    assert "document 1" in err
    assert "metadata.name: Required value" in err


@pytest.mark.parametrize(
    ("manifest", "expected"),
    [
        pytest.param(MODEL, True, id="limits"),
        pytest.param(custom({"a": [{"spec": {"containers": [{"name": "c"}]}}]}), True, id="containers"),
        pytest.param(custom({"resourcesPerNode": {"requests": {"cpu": 1}}}), True, id="another name"),
        pytest.param(custom({"rules": [{"resources": ["pods"]}]}), False, id="names of resources"),
        pytest.param({**job(), "kind": "Jbo"}, False, id="misspelt kind"),
        pytest.param({**job(), "apiVersion": "bach/v1"}, False, id="misspelt group"),
        pytest.param(job(), False, id="known"),
    ],
)
def test_unknown_kind_counts_as_job_if_it_has_containers_or_resources(manifest, expected):
    assert is_job_of_unknown_kind(manifest) is expected


def test_library_whatif_cannot_tell_whether_an_unknown_kind_starts(folder):
    (folder / "cluster.yaml").write_text(yaml.safe_dump_all(ALONE))
    with library.open("cluster.yaml") as cluster:
        assert [(each.kind, each.starts) for each in cluster.whatif(MODEL).submitted] == [("Model", None)]


def test_require_start_exits_0_1_or_2_with_a_ganger_server(ask, memory_cluster):
    with serving(memory_cluster) as url:
        codes = [ask([each], "--require-start", "--server", url).code for each in (job(gpus=0), job(gpus=99))]
        unknown = ask([MODEL], "--require-start", "--server", url)
    assert (*codes, unknown.code) == (0, 1, 2)
    assert unknown.out.startswith("Cannot tell whether Model default/owl")
