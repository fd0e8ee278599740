"""One cluster gives one verdict on a job, or "cannot tell", whatever is read of it and however it is asked.

The judge counts the free GPUs on the API server, including those of Pods that the user may not read.
"""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

import ganger as library
from ganger.domain.errors import GangerError
from ganger.domain.kube.kinds import NAMESPACE, NODE, POD
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.record.recorder import Recorder
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.opening import resolve_cluster_access
from ganger.store.engine import open_store
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.odd_input import ganger, no_settings
from support.commands.serving import serving as serving_store
from support.paths import DATA
from support.running.api_world import Api
from support.stores.empty_store import open_new_store
from support.stores.waiting import wait_for
from support.suite.rounds import rounds

GPU = "nvidia.com/gpu"
JOB = READER_OF["Job.batch"].declared.kind
MPI_JOB = READER_OF["MPIJob.kubeflow.org"].declared.kind


class World(NamedTuple):
    """A node with 8 GPUs, which two namespaces use, and a job to submit."""

    own_gpus: int = 1
    other_gpus: int = 1
    wanted_gpus: int = 4
    is_tenant: bool = False
    serves_mpi: bool = False
    submits_mpi: bool = False

    @property
    def is_served(self) -> bool:
        return self.serves_mpi or not self.submits_mpi

    @property
    def starts(self) -> bool:
        return self.is_served and self.own_gpus + self.other_gpus + self.wanted_gpus <= 8


def pod_spec(gpus):
    resources = {"requests": {GPU: str(gpus)}, "limits": {GPU: str(gpus)}}
    return {"restartPolicy": "Never", "containers": [{"name": "c", "image": "x", "resources": resources}]}


def job_of(world, namespace="research"):
    metadata = {"name": "new", "namespace": namespace}
    role = {"template": {"spec": pod_spec(world.wanted_gpus)}}
    if not world.submits_mpi:
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": role}
    launcher = {"replicas": 1, "template": {"spec": pod_spec(0)}}
    spec = {"mpiReplicaSpecs": {"Launcher": launcher, "Worker": {"replicas": 1, **role}}}
    return {"apiVersion": "kubeflow.org/v2beta1", "kind": "MPIJob", "metadata": metadata, "spec": spec}


@contextmanager
def serving(world, folder) -> Iterator[tuple[ChangingApiServer, Path]]:
    with chdir(folder), no_settings(), ChangingApiServer().running() as server:
        server.kinds += [JOB, MPI_JOB] if world.serves_mpi else [JOB]
        server.only_namespace = "research" if world.is_tenant else None
        server.put(NODE, {"metadata": {"name": "n1"}, "status": {"allocatable": {GPU: "8", "pods": "9"}}})
        for namespace, gpus in (("research", world.own_gpus), ("other", world.other_gpus)):
            metadata = {"name": "running", "namespace": namespace}
            spec = {**pod_spec(gpus), "nodeName": "n1"}
            server.put(NAMESPACE, {"metadata": {"name": namespace}})
            server.put(POD, {"metadata": metadata, "spec": spec, "status": {"phase": "Running"}})
        yield server, write_kubeconfig(folder, server.url)


@contextmanager
def recording(kubeconfig, namespaces=()) -> Iterator[Recorder]:
    with (
        closing(open_new_store(Path("recorded.db").absolute())) as store,
        closing(ApiClient(resolve_cluster_access(None, kubeconfig))) as client,
        ThreadPoolExecutor(1) as threads,
    ):
        recorder = Recorder(
            Cluster.open(store, "default", clock=SystemClock()), client, namespaces=namespaces
        )
        task = threads.submit(recorder.run, discover_every_s=0.1)
        try:
            wait_for(recorder.has_listed_all_kinds)
            yield recorder
        finally:
            recorder.stop()
            task.result()


def run(line):
    result = ganger(*line.split())
    assert result.code == 0, result.err


def save_one_namespace_as_kubectl(server):
    node = {"apiVersion": "v1", "kind": "Node", **server.objects(NODE)["n1"]}
    pod = {"apiVersion": "v1", "kind": "Pod", **server.objects(POD)["research/running"]}
    Path("saved.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [node, pod]}))
    run("--store saved.db log import saved.json")


def refusal_verdict(message):
    assert "the kind is not installed" in message
    return False


def ask_command(job, line):
    Path("job.json").write_text(json.dumps(job))
    result = ganger(*line.split(), "-f", "job.json", "-o", "json")
    return json.loads(result.out)["submitted"][0]["starts"] if result.out else refusal_verdict(result.err)


def ask_python(job, **source):
    try:
        with library.open(**source) as cluster:
            return cluster.whatif(job).submitted[0].starts
    except GangerError as error:
        return refusal_verdict(str(error))


def ask_rest(job, path):
    with closing(open_store(path, create=False)) as store, closing((api := Api(store)).clusters):
        reply = api.client.post("/ganger/v1/whatif", json={"apply": [job]})
    return reply.json()["submitted"][0]["starts"] if reply.is_success else refusal_verdict(reply.text)


def ask_store(job, name):
    """Return the verdict, on which the command, REST and Python must agree."""
    path = f"{name}.db"
    verdict = ask_command(job, f"--store {path} whatif")
    assert ask_command(job, f"--store {path} whatif --require-start") is verdict, name
    assert ask_python(job, source=path) is verdict, name
    assert ask_rest(job, path) is verdict, name
    return verdict


@pytest.mark.slow
@settings(max_examples=rounds(1, full=60))
@given(st.builds(World, st.integers(1, 4), st.integers(1, 4), st.integers(1, 8), *[st.booleans()] * 3))
@example(World(other_gpus=4, is_tenant=True))
@example(World(submits_mpi=True))
@example(World(submits_mpi=True, serves_mpi=True))
def test_each_source_and_interface_gives_the_true_verdict_or_cannot_tell(tmp_path_factory, world):
    job = job_of(world)
    with serving(world, tmp_path_factory.mktemp("verdict")) as (server, kubeconfig):
        live = f"--kubeconfig {kubeconfig} -n research"
        verdicts = {
            "live command": ask_command(job, f"whatif {live}"),
            "live Python": ask_python(job, kubeconfig=kubeconfig, namespace="research"),
        }
        run(f"dump {live} -o dump.json")
        run("--store dumped.db log import dump.json")
        with recording(kubeconfig, ["research"] if world.is_tenant else []):
            verdicts["recorded"] = ask_store(job, "recorded")
        verdicts["dumped"] = ask_store(job, "dumped")
        for name in ("dumped", "recorded"):
            run(f"--store {name}.db log export --redact-key key.json {name}.jsonl")
            assert "research" not in Path(f"{name}.jsonl").read_text()
            run(f"--store redacted-{name}.db log import {name}.jsonl")
            pseudonym = json.loads(Path("key.json").read_text())["codes"]["research"]
            verdicts[f"redacted {name}"] = ask_store(job_of(world, pseudonym), f"redacted-{name}")
        may_be_unknown = world.is_tenant or not world.is_served
        allowed = {world.starts, None} if may_be_unknown else {world.starts}
        assert {name: each for name, each in verdicts.items() if each not in allowed} == {}
        assert ask_command(job, "whatif --from dumped.jsonl") in (world.starts, None)
        if world.is_tenant and world.is_served:
            save_one_namespace_as_kubectl(server)
            assert ask_store(job, "saved") in allowed


@pytest.mark.parametrize("name", ["window-of-format-20.jsonl", "one-namespace-redacted-by-0.4.0.jsonl"])
def test_a_log_of_one_namespace_from_an_earlier_release_cannot_tell(tmp_path, name):
    with chdir(tmp_path), no_settings():
        run(f"--store old.db log import {DATA / 'snapshots' / name}")
        run("--store old.db log export --redact again.jsonl")
        run("--store again.db log import again.jsonl")
        run("--store again.db replay")
        for store in ("old.db", "again.db"):
            assert ask_python(job_of(World()), source=store) is None


def test_a_record_follows_a_kind_that_is_removed_and_installed_again(tmp_path):
    world = World(serves_mpi=True, submits_mpi=True)
    with serving(world, tmp_path) as (server, kubeconfig), recording(kubeconfig):
        server.kinds.remove(MPI_JOB)
        wait_for(lambda: ask_python(job_of(world), source="recorded.db") is None)
        server.kinds.append(MPI_JOB)
        wait_for(lambda: ask_python(job_of(world), source="recorded.db") is True)


def test_a_server_counts_the_crd_that_comes_with_a_job(tmp_path):
    world = World(submits_mpi=True)
    crd = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "mpijobs.kubeflow.org"},
        "spec": {"group": "kubeflow.org", "names": {"kind": "MPIJob"}, "versions": [{"name": "v2beta1"}]},
    }
    with serving(world, tmp_path) as (_, kubeconfig):
        Path("crd.json").write_text(json.dumps(crd))
        run(f"dump --kubeconfig {kubeconfig} -o dump.json")
        run("--store dumped.db log import dump.json")
        with serving_store(tmp_path, store="dumped.db") as server:
            for source in ("--store dumped.db", f"--server {server.url}"):
                assert ask_command(job_of(world), f"whatif {source}") is None
                assert ask_command(job_of(world), f"whatif {source} -f crd.json") is True
