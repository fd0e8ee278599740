"""`ganger reproduce` as a user runs it. Each command that it suggests is run, too."""

import json
import re
import shlex
from pathlib import Path

import pytest
import yaml

from ganger import open as open_cluster
from ganger.interpreting.findings.shortage import Unit
from ganger.questions.notes import ProgressBar
from ganger.why.comparing.same_answer import Answer
from support.commands.cli_world import Ganger
from support.objects.build import group, node, pod
from support.paths import REPO
from support.running.observed import recorded

LOG = str(REPO / "examples/incidents/too-few-gpus.jsonl")
LLAMA = ("podgroup/llama-pretrain", "-n", "research", "-f", LOG)


@pytest.fixture
def ganger(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Ganger(capsys, monkeypatch)


def suggested_words(result):
    return shlex.split(re.findall(r"`ganger ([^`]*)`", result.err)[-1])


def cause_of(ganger, *why):
    answer = json.loads(ganger(*why, "-o", "json", "--deadline", "0").out)
    main = answer["findings"][0]
    return answer["outlook"], main["code"], main.get("shortage", {}).get("needed")


def reproduced_cause(ganger, result):
    Path("FILE").write_text(result.out)
    return cause_of(ganger, *suggested_words(result))


@pytest.mark.slow
def test_python_and_the_command_give_the_list_of_that_moment(ganger):
    result = ganger("reproduce", *LLAMA, "--at", "33", "-o", "json")
    with open_cluster(LOG) as cluster:
        dump = cluster.reproduce("llama-pretrain", at=33).dump
    assert (result.code, json.loads(result.out)) == (0, dump)
    assert dump["ganger"]["time"] == "2026-03-02T10:12:00Z"
    assert reproduced_cause(ganger, result) == cause_of(ganger, "why", *LLAMA, "--at", "33")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "name", ["kai/gang-lacks-gpus", "kueue/not-admitted-quota", "volcano/gang-fragmented"]
)
def test_a_redacted_list_has_the_cause_and_no_name(ganger, name):
    changes = recorded(name)
    Path("watch").write_text("\n".join(map(json.dumps, changes[: len(changes) // 2])))
    source = ("-f", "watch")
    job = json.loads(ganger("why", "-A", *source, "-o", "json").out)["items"][0]["job"]
    asked = (f"{job['kind']}/{job['namespace']}/{job['name']}", *source)
    result = ganger("reproduce", *asked, "--redact", "--deadline", "0")
    assert result.code == 0, result.err
    assert "the search reached its deadline" in result.err
    assert not re.search(rf"\b(namespace: {job['namespace']}|{job['name']}|n1)\b", result.out)
    assert reproduced_cause(ganger, result) == cause_of(ganger, "why", *asked)


def test_a_gang_that_lacks_devices_is_reproduced_with_the_pseudonym_of_their_class(ganger):
    for name in ("cluster", "train"):
        ganger("apply", "-f", str(REPO / f"examples/claims/{name}.yaml"))
        ganger("run", "--until-settled", "--virtual-time")
    result = ganger("reproduce", "pg/train", "--redact", "--deadline", "0")
    assert result.code == 0, result.err
    assert not re.search(r"train|node-a|[nN]ame: gpu", result.out)
    assert reproduced_cause(ganger, result) == cause_of(ganger, "why", "pg/train")


def test_ctrl_c_prints_the_smallest_list_so_far(ganger, monkeypatch):
    def interrupt(bar, done, total=None, *, title=None):
        if title and done == 3:
            raise KeyboardInterrupt

    monkeypatch.setattr(ProgressBar, "__call__", interrupt)
    result = ganger("reproduce", *LLAMA)
    assert result.code == 130
    assert "the search was interrupted" in result.err
    assert reproduced_cause(ganger, result) == cause_of(ganger, "why", *LLAMA)


@pytest.mark.parametrize("source", [("-f", LOG), ("--store", "my lab.db", "--cluster", "lab")])
def test_a_cause_that_only_the_log_has_gets_an_export_that_has_it(ganger, source):
    ganger("log", "import", LOG, "--store", "my lab.db", "--cluster", "lab")
    result = ganger("reproduce", "notebook-amara", "--at", "20", *source)
    assert (result.code, result.out) == (2, "")
    assert ganger(*suggested_words(result)).code == 0
    assert cause_of(ganger, "why", "notebook-amara", "-f", "incident.jsonl.zst")[1] == "scheduling.inLine"


@pytest.mark.slow
def test_a_gang_that_no_longer_waits_is_taken_at_its_last_rejection(ganger):
    def apply_and_run(*manifests):
        Path("objects.yaml").write_text(yaml.safe_dump_all(manifests))
        assert ganger("apply", "-f", "objects.yaml").code == 0
        assert ganger("run", "--until-settled", "--virtual-time").code == 0

    gang = [group("bert", 3), *(pod(f"bert-{number}", gpu=8, group="bert") for number in range(3))]
    apply_and_run(node("n1", gpu=8), *gang)
    apply_and_run(node("n2", gpu=8))
    apply_and_run(node("n3", gpu=8))
    with open_cluster("ganger.db") as cluster:
        _, last = cluster.rejections("bert").items
        reproduction = cluster.reproduce("bert")
        assert reproduction.dump == cluster.reproduce("bert", at=last.position).dump
    assert (
        f"is no longer waiting, so ganger used its last rejection, at position {last.position} "
        in reproduction.notes[0]
    )
    result = ganger("reproduce", "default/bert", "-o", "json")
    assert json.loads(result.out) == reproduction.dump
    assert reproduction.notes[0] in result.err
    assert "is not waiting" in ganger("reproduce", "bert", "--at", "0s").err

    ganger("delete", "pg/bert", "pod/bert-0", "pod/bert-1", "pod/bert-2")
    ganger("run", "--until-settled", "--virtual-time")
    assert "was deleted, so ganger used its last rejection" in ganger("reproduce", "bert").err
    apply_and_run(*gang)
    assert ganger("reproduce", "bert").code == 2, "the rejection is that of an earlier gang"


def test_a_job_that_runs_has_nothing_to_reproduce(ganger):
    result = ganger("reproduce", "notebook-mei", "-f", LOG)
    assert (result.code, result.out) == (2, "")
    assert "Pod research/notebook-mei is not waiting" in result.err


def test_a_deleted_pod_has_nothing_to_reproduce(ganger):
    result = ganger("reproduce", "pod/vision/allreduce-1", "-f", str(Path(LOG).with_name("full-rack.jsonl")))
    assert (result.code, result.out) == (2, "")
    assert "does not exist at position 24" in result.err


def test_a_server_gets_the_command_that_exports_its_log(ganger):
    error = ganger.error("reproduce", "job/train", "--server", "https://ganger.example")
    assert "`ganger log export incident.jsonl.zst --server https://ganger.example`" in error


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "order", ["apiVersion ganger items kind", "items kind apiVersion ganger", "ganger kind apiVersion items"]
)
def test_a_list_keeps_its_time_in_any_order_of_its_fields(ganger, order):
    dump = json.loads(ganger("reproduce", *LLAMA, "--deadline", "0", "-o", "json").out)
    dump["ganger"]["time"] = "2026-04-01T00:00:00Z"
    Path("saved.yaml").write_text(yaml.safe_dump({key: dump[key] for key in order.split()}, sort_keys=False))
    assert "as of 2026-04-01T00:00:00Z" in ganger("get", "nodes", "-f", "saved.yaml").err


@pytest.mark.parametrize("command", ["log export", "reproduce pod/gpu -n acme --deadline 0"])
def test_a_name_that_ends_like_a_gpu_resource_is_redacted_in_a_verdict(ganger, command):
    message = "0/1 nodes are available: 1 node(s) had untolerated taint {acme.com/gpu: x}. pod acme/gpu"
    verdict = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    node = {
        "kind": "Node",
        "metadata": {"name": "n1"},
        "spec": {"taints": [{"key": "acme.com/gpu", "value": "x", "effect": "NoSchedule"}]},
        "status": {"allocatable": {"pods": "9"}},
    }
    pod = {
        "kind": "Pod",
        "metadata": {"name": "gpu", "namespace": "acme"},
        "spec": {"containers": [{"name": "c", "image": "x"}]},
        "status": {"phase": "Pending", "conditions": [verdict]},
    }
    Path("saved.yaml").write_text(yaml.safe_dump_all({"apiVersion": "v1", **each} for each in (node, pod)))
    result = ganger(*command.split(), "--redact", "-f", "saved.yaml")
    assert "untolerated" in result.out
    assert "acme" not in result.out


@pytest.mark.parametrize(
    ("resource", "unit", "shortfall", "words"),
    [
        ("cpu", Unit.PODS, 1, "for 1 of 2 Pods"),
        ("cpu", Unit.NODES, 1, "on 1 of 2 needed nodes"),
        ("cpu", Unit.AMOUNT, 500, "by 0.5 of 1"),
        ("gpu", Unit.AMOUNT, 8000, "by 8 of 16"),
        ("memory", Unit.AMOUNT, 2**30, "by 1 GiB of 2 GiB"),
    ],
)
def test_a_shortage_is_printed_in_its_unit(resource, unit, shortfall, words):
    answer = Answer(resource=resource, unit=unit, shortfall=shortfall, needed=2 * shortfall)
    assert str(answer) == f"short of {resource} {words}"


@pytest.mark.parametrize(
    "words", ["follower pod node selector not set", "leader pod not yet scheduled", "key in ConfigMap"]
)
def test_a_redacted_event_keeps_the_words_that_tell_causes_apart(ganger, words):
    metadata = {"name": "train", "namespace": "lab", "uid": "u1"}
    pod = {"kind": "Pod", "metadata": metadata, "spec": {"containers": [{"name": "c", "image": "x"}]}}
    event = {
        "kind": "Event",
        "metadata": {"name": "train.1", "namespace": "lab"},
        "involvedObject": {"apiVersion": "v1", "kind": "Pod", **metadata},
        "type": "Warning",
        "reason": "Failed",
        "message": words,
    }
    Path("saved.yaml").write_text(yaml.safe_dump_all({"apiVersion": "v1", **each} for each in (pod, event)))
    assert words in ganger("log", "export", "--redact", "-f", "saved.yaml").out
