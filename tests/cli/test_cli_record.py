"""`ganger record` as users run it."""

import json
import re
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import httpx2
import pytest

from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, POD_GROUP
from ganger.domain.kube.times import rfc3339_micro
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.store.engine import upgrade_store
from ganger.worker.clocks import wall_us
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.cli_world import Ganger
from support.commands.record_process import RecordProcess
from support.objects.build import group, node, pod
from support.stores.postgres import Postgres
from support.stores.waiting import wait_for


@pytest.fixture
def server() -> Iterator[ChangingApiServer]:
    with ChangingApiServer().running() as server:
        server.put(NODE, node("n1"))
        server.put(POD_GROUP, group("llama", 3))
        server.put(POD, pod("llama-0", cpu=100, group="llama"))
        yield server


@pytest.fixture
def recorder(server: ChangingApiServer, folder: Path) -> Iterator[RecordProcess]:
    with closing(RecordProcess(server.url, "ganger.db", folder)) as recorder:
        yield recorder


@pytest.mark.slow
def test_why_answers_from_a_recording_and_warns_once_the_recorder_stops(
    recorder: RecordProcess, ganger: Ganger
) -> None:
    recorder.start("--keep", "all")
    recorder.wait_for_note("4 kinds, 4 objects, ")
    wait_for(lambda: "out of date" not in ganger("why", "podgroup/llama").out)

    assert "1 of 3" in ganger("why", "podgroup/llama").out
    assert recorder.stop(signal.SIGINT) == 130
    assert "Secrets in them stay in the log" in recorder.notes()
    assert recorder.notes().splitlines()[-1].startswith("stopped after ")
    brief = ganger("why", "podgroup/llama", "--level", "0").out
    assert "the recorder did not run" in " ".join(brief.split())
    assert "the recorder did not run" in ganger("queue").err
    assert "the recorder did not run" in ganger.error("why", "bert", "--at", rfc3339_micro(wall_us()))


@pytest.mark.slow
def test_named_gpu_resources_count_until_a_recorder_starts_without_them(recorder, server, ganger):
    card = "nvidia.com/h100"
    with_cards = node("n2")
    with_cards["status"]["allocatable"][card] = "8"
    server.put(NODE, with_cards)
    for made, cards in ((pod("runs", nodeName="n2"), "6"), (pod("waits"), "4")):
        made["spec"]["containers"][0]["resources"] = {"limits": {card: cards}, "requests": {card: cards}}
        server.put(POD, made)

    def record(*options):
        recorder.start(*options)
        server.put(POD, pod(name := f"mark-{len(server.objects(POD))}"))
        wait_for(lambda: name in ganger("get", "pods").out and "n2" in ganger("get", "nodes").out)
        assert recorder.stop() == 0

    def gpus(*store):
        now = json.loads(ganger.out(*store, "timeline", "-o", "json"))["moments"][-1]["gpus"]
        return now["allocatable"], now["inUse"], now["waiting"]

    record()
    assert gpus() == (0, 0, 0)
    record("--gpu-resource", card, "--gpu-resource", "secret-class")
    assert gpus() == (8, 6, 4)

    ganger.out("log", "prune", "--before", "0s")
    assert ganger("log", "export", "--redact", "shared.jsonl").code == 0
    assert "secret-class" not in Path("shared.jsonl").read_text()
    ganger.out("--store", "shared.db", "log", "import", "shared.jsonl")
    assert gpus("--store", "shared.db") == (8, 6, 4)

    record()
    assert gpus() == (8, 6, 4)
    record("--gpu-resource", "")
    assert f"{card} no longer counts as a GPU" in recorder.notes()
    assert gpus() == (0, 0, 0)


@pytest.mark.slow
def test_record_with_serve_exposes_newly_recorded_pods_over_http(
    recorder: RecordProcess, server: ChangingApiServer
) -> None:
    recorder.start("--serve", "--port", "0")
    recorder.wait_for_note("Started server")
    (url,) = re.findall(r"serving .* at (\S+)", recorder.notes())

    server.put(POD, pod("late"))

    with httpx2.Client(base_url=url, trust_env=False, timeout=60) as client:
        wait_for(lambda: client.get("/api/v1/namespaces/default/pods/late").is_success)
    assert recorder.stop() == 0


@pytest.mark.slow
@pytest.mark.usefixtures("postgres")
def test_it_outlasts_a_crash_of_postgresql(server: ChangingApiServer, folder: Path, ganger: Ganger) -> None:
    with closing(Postgres(fsync="off")) as postgres, postgres.database() as location:
        upgrade_store(location)
        with closing(RecordProcess(server.url, location, folder)) as recorder:
            recorder.start()
            postgres.stop()
            server.put(POD, pod("late"))
            recorder.wait_for_note("the recorder is waiting for the store")
            postgres.start()

            wait_for(lambda: "late" in ganger("--store", location, "get", "pods").out)
            assert recorder.stop() == 0


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--serve --port 0"])
def test_record_exits_2_when_the_cluster_is_replaced(
    recorder: RecordProcess, server: ChangingApiServer, options: str
) -> None:
    recorder.start(*options.split())

    with server.changed:
        server.cut()
        server.delete(NAMESPACE, "kube-system")
        server.put(NAMESPACE, {"metadata": {"name": "kube-system"}})

    wait_for(lambda: not recorder.is_running())
    assert recorder.stop() == 2
    assert re.fullmatch("error: .* is now another cluster .*", recorder.notes().splitlines()[-1])


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("--port 1", "--port needs --serve"),
        ("-n a,b", "'a,b' must be a lowercase RFC 1123 label"),
        ("--serve --host 0.0.0.0", "--auth"),
        ("--serve --port 0 --auth tokens.yaml", "tokens.yaml"),
        ("--serve --port 0 --tls-cert /dev/null --tls-key /dev/null", "--tls-cert"),
        ("--gpu-resource cpu", '--gpu-resource: Invalid value: "cpu": must name an extended resource'),
        ("--kubeconfig none", "none"),
    ],
)
def test_record_rejects_bad_options_without_creating_a_store(
    ganger: Ganger, folder: Path, options: str, expected: str
) -> None:
    assert expected in ganger.error("record", *options.split())
    assert list(folder.iterdir()) == []


@pytest.mark.slow
def test_recorder_lag_metric_is_low_on_an_idle_cluster(recorder: RecordProcess) -> None:
    recorder.start("--metrics-port", "0")
    recorder.wait_for_note("4 kinds, 4 objects, ")  # not before two seconds have passed
    (url,) = re.findall(r"metrics at (http://127.0.0.1:\S+)", recorder.notes())

    with httpx2.Client(trust_env=False, timeout=60) as client:
        wait_for(lambda: float(re.findall(r'behind_seconds.*"pods"} (.*)', client.get(url).text)[0]) < 1)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("flags", "namespace"), [((), ""), (("--metrics-namespaces",), "default")])
def test_metrics_port_exports_the_number_of_unstarted_jobs(recorder: RecordProcess, flags, namespace) -> None:
    recorder.start("--metrics-port", "0", *flags)
    recorder.wait_for_note("metrics at ")
    (url,) = re.findall(r"metrics at (http://127.0.0.1:\S+)", recorder.notes())
    series = rf'ganger_unstarted_jobs.*code="scheduling\.\w+",namespace="{namespace}".* 1\.0'

    with httpx2.Client(trust_env=False, timeout=60) as client:
        wait_for(lambda: re.search(series, client.get(url).text))


def test_metrics_host_and_namespaces_flags_require_metrics_port(ganger: Ganger) -> None:
    assert "--metrics-namespaces needs --metrics-port" in ganger.error("record", "--metrics-namespaces")
    assert "--metrics-host needs --metrics-port" in ganger.error("record", "--metrics-host", "::")


@pytest.mark.slow
@pytest.mark.parametrize("has_pods", [True, False], ids=["with a Pod", "without Pods"])
def test_why_names_the_missing_clusterrole_rule_for_deployments(
    server: ChangingApiServer, recorder: RecordProcess, ganger: Ganger, folder: Path, has_pods: bool
) -> None:
    apps = [READER_OF[name].declared.kind for name in ("Deployment.apps", "ReplicaSet.apps")]
    server.kinds += apps
    server.forbidden.update(apps)
    if has_pods:
        web = pod("web-5d8f7c9b6d-x2x4z", cpu=100)
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-5d8f7c9b6d", "uid": "r"}
        web["metadata"]["ownerReferences"] = [owner | {"controller": True}]
        web["metadata"]["labels"] = {"pod-template-hash": "5d8f7c9b6d"}
        server.put(POD, web)
    recorder.start()
    recorder.wait_for_note("the role does not allow")
    wait_for(lambda: all(key.partition("/")[2] in ganger("get", "pods").out for key in server.objects(POD)))
    wait_for(lambda: "out of date" not in ganger("why", "podgroup/llama").out.lower())

    def told(*options: str) -> str:
        result = ganger("why", "deployment/web", *options)
        assert result.code == (1 if has_pods else 2)
        return " ".join((result.out if has_pods else result.err).split())

    wait_for(lambda: "the ClusterRole of the recorder needs `list` and `watch` on deployments.apps" in told())
    asked = told("--kubeconfig", str(write_kubeconfig(folder, server.url)))
    assert "your ClusterRole needs `list` on deployments.apps" in asked
