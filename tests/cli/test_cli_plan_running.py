"""`ganger plan` for a running cluster."""

import json

from ganger.domain.kube.kinds import NAMESPACE, NODE, POD
from ganger.interpreting.workloads.jobs.registry import READER_OF
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig

JOB = READER_OF["Job.batch"].declared.kind
START = "2026-03-01T01:00:00Z"
GPUS = {"nvidia.com/gpu": "8"}


def job(name, start, **status):
    spec = {"restartPolicy": "Never", "containers": [{"name": "c", "resources": {"limits": GPUS}}]}
    return {
        "metadata": {"name": name, "namespace": "ml", "uid": name, "creationTimestamp": start},
        "spec": {"template": {"spec": spec}},
        "status": {"startTime": start, **status},
    }


def test_plan_simulates_the_jobs_still_present_in_a_running_cluster(ganger, folder):
    with ChangingApiServer().running() as server:
        server.kinds = [NAMESPACE, NODE, POD, JOB]
        server.put(NODE, {"metadata": {"name": "n"}, "status": {"allocatable": GPUS | {"pods": "9"}}})
        server.put(JOB, job("a", START, completionTime="2026-03-01T02:00:00Z"))
        server.put(JOB, job("b", START, completionTime="2026-03-01T03:00:00Z"))
        plan = (
            "plan",
            "--policy",
            "gpu",
            "--workers",
            "1",
            "--kubeconfig",
            str(write_kubeconfig(folder, server.url)),
        )
        server.put(NODE, {"metadata": {"name": "m"}, "status": {"allocatable": GPUS | {"pods": "9"}}})
        server.put(JOB, job("old", "2026-03-01T00:00:00Z"))
        assert "Each run simulates 2 jobs, beside 1 that was already running.\n" in ganger.out(*plan)
        [run] = json.loads(ganger.out(*plan, "-o", "json"))["runs"]
        assert (run["jobs"], run["waitSeconds"]["max"]) == (2, 3600)
        assert "--since cannot be used with a running cluster" in ganger.error(*plan, "--since", "1h")
        assert "--kubeconfig cannot be used with TRACE" in ganger.error(*plan, "jobs.csv")
