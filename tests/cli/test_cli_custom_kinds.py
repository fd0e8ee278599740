"""One file adds a kind of job to every command."""

import json
from contextlib import closing
from pathlib import Path

import pytest

import ganger as library
from ganger.domain.kube.kinds import NODE, Kind
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.record_process import RecordProcess
from support.objects.build import node, pod
from support.objects.own_kinds import ELASTIC_KIND_TEXT, SECRET, elastic_job, kind_with
from support.stores.waiting import wait_for

ELASTIC = Kind(name="ElasticJob", group="elastic.example.com", versions=("v1alpha1",), plural="elasticjobs")
KINDS = ("--kinds", "kinds.yaml")
NODES = [node(name, gpu=8) for name in ("n1", "n2")]
SUSPENDED = elastic_job("wren", 2, suspend=True, paused=False, password=SECRET)


def write_list(name, *objects):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return name


@pytest.fixture(autouse=True)
def files(folder):
    Path("kinds.yaml").write_text(ELASTIC_KIND_TEXT)
    write_list("cluster.json", *NODES, SUSPENDED)


@pytest.fixture
def server():
    with ChangingApiServer().running() as server:
        server.kinds.append(ELASTIC)
        for each in NODES:
            server.put(NODE, each)
        server.put(ELASTIC, SUSPENDED)
        yield server


def explains_custom_job(result):
    return "it is suspended" in result.out and "2 wanted" in result.out


def test_custom_kinds_load_from_flag_environment_or_library_argument(ganger, monkeypatch):
    asked = ("why", "elasticjob/wren", "-f", "cluster.json")
    assert not explains_custom_job(ganger(*asked))
    assert explains_custom_job(ganger(*asked, *KINDS))
    assert library.open("cluster.json", kinds="kinds.yaml").why("wren").job.wanted == 2
    monkeypatch.setenv("GANGER_KINDS", "kinds.yaml:")
    assert explains_custom_job(ganger(*asked))


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("workers", "code", "text"), [(2, 0, "would start"), (3, 1, "each of its 3 Pods")])
@pytest.mark.parametrize("source", ["file", "store"])
def test_whatif_simulates_the_pods_of_a_declared_custom_job(ganger, source, workers, code, text):
    ganger("apply", "-f", write_list("nodes.json", *NODES))
    asked = ("whatif", "-f", write_list("job.json", elastic_job("new", workers)), "--require-start")
    asked += ("--from", "cluster.json") if source == "file" else ()
    assert ganger(*asked).code == 2
    result = ganger(*asked, *KINDS)
    assert (result.code, text in result.out, "JobKind" in result.out) == (code, True, False)


def test_whatif_reports_a_role_path_that_matches_nothing_in_the_job(ganger):
    job = {**elastic_job("new", 1), "spec": {"size": 1}}
    result = ganger(
        "whatif", "-f", write_list("job.json", job), "--from", "cluster.json", "--require-start", *KINDS
    )
    assert (result.code, ".spec.replicaSpecs.*" in result.out) == (2, True)


@pytest.mark.parametrize(("sidecars", "code"), [([], 0), ([{"command": SECRET}], 2)])
def test_whatif_cannot_tell_if_a_job_sets_an_unchecked_field(ganger, sidecars, code):
    kinds = write_list("other.json", kind_with(unchecked=[".spec.replicaSpecs.*.sidecars"]))
    job = elastic_job("new", 1)
    job["spec"]["replicaSpecs"]["worker"]["sidecars"] = sidecars
    asked = ("whatif", "-f", write_list("job.json", job), "--from", "cluster.json", "--require-start")
    result = ganger(*asked, "--kinds", kinds)
    assert (result.code, "sidecars" in result.out) == (code, bool(sidecars))


@pytest.mark.parametrize("running", [0, 1])
def test_why_reports_a_role_path_that_matches_nothing_in_the_job(ganger, running):
    job = {**elastic_job("new", 1), "spec": {"size": 2}}
    member = pod("new-0", node="n1") | {"status": {"phase": "Running"}}
    member["metadata"]["ownerReferences"] = [
        {"apiVersion": job["apiVersion"], "kind": "ElasticJob", "name": "new"}
    ]
    said = ganger(
        "why", "elasticjob/new", "-f", write_list("other.json", *NODES, job, *[member] * running), *KINDS
    ).out
    assert ("has started" in said, ".spec.replicaSpecs.*" in said) == (False, True)


def test_why_warns_if_a_kind_is_declared_with_another_api_group(ganger, server, folder):
    kinds = ("--kinds", write_list("other.json", kind_with("elasticjobs.example.com")))
    for source in (("-f", "cluster.json"), ("--kubeconfig", str(write_kubeconfig(folder, server.url)))):
        notes = ganger("why", "-A", *source, *kinds).err
        assert "is not used for ElasticJob.elastic.example.com: it declares ElasticJob.example.com" in notes


def test_whatif_deletes_a_job_of_a_custom_kind(ganger):
    result = ganger("whatif", "--delete", "elasticjob/wren", "--from", "cluster.json", *KINDS)
    assert "ElasticJob/default/wren deleted" in result.out


def test_invalid_kinds_file_error_names_file_field_and_rule(ganger):
    error = ganger.error("why", "-f", "cluster.json", "--kinds", write_list("bad.json", kind_with(role=[])))
    assert "bad.json" in error
    assert "spec.role: Forbidden: unknown field" in error


def test_a_dump_has_the_declaration_and_no_secret(ganger, server, folder):
    assert (
        ganger("dump", "--kubeconfig", str(write_kubeconfig(folder, server.url)), "-o", "d.json", *KINDS).code
        == 0
    )
    assert SECRET not in Path("d.json").read_text()
    assert explains_custom_job(ganger("why", "wren", "-f", "d.json"))


@pytest.mark.slow
def test_record_stores_kind_declarations_and_updates_them_on_restart(ganger, server, folder):
    with closing(RecordProcess(server.url, "ganger.db", folder)) as recorder:
        recorder.start(*KINDS)
        wait_for(lambda: explains_custom_job(ganger("why", "elasticjob/wren")))
        recorder.stop()
        (row,) = json.loads(ganger("report", "--by", "job", "-o", "json").out)["groups"]
        assert (row["kind"], row["name"], row["exactGpus"]) == ("ElasticJob", "wren", 16)
        assert ganger("replay").code == 0
        assert SECRET not in ganger("log", "export").out
        assert "lastic" not in ganger("log", "export", "--redact").out

        recorder.start()
        server.put(ELASTIC, elastic_job("lark", 2, suspend=True))
        wait_for(lambda: explains_custom_job(ganger("why", "elasticjob/lark")))
        recorder.stop()

        server.put(ELASTIC, elastic_job("lark", 2, paused=True))
        recorder.start("--kinds", write_list("other.json", kind_with(suspend=".spec.paused")))
        wait_for(lambda: "spec.paused is true" in ganger("why", "elasticjob/lark").out)
        recorder.stop()

        recorder.start("--kinds", write_list("none.json"))
        assert "elasticjobs.elastic.example.com are no longer declared" in recorder.notes()
        assert "deleted" in ganger("history", "elasticjob/lark").out
