"""A real Prometheus with the scrape job, the rules and the dashboard's queries of examples/monitoring/.

Prometheus finds its targets through a real API server: Pods with the templates of deploy/, whose processes
run on this machine. Only these things differ from the shipped files:

- The scrape job gets the API server's address, its CA and a token, which a Pod would find by itself.
- Prometheus scrapes and evaluates each second, and each `for:` is a second. The range by which
  GangerNextRunBlocked outlasts its cause is five seconds.
- The metrics ports are free loopback ports. The schedulers also get `--metrics-namespaces`.
"""

import json
import math
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from copy import deepcopy
from pathlib import Path
from string import Template
from typing import Any

import httpx2
import pytest
import yaml

from ganger.testing.manifests import Manifest, node
from support.api_servers.real_api_server import (
    TIMEOUT_S,
    RealApiServer,
    free_port,
    needs_assets,
    run_components,
    wait_until,
)
from support.api_servers.shared_planes import shared_api_server
from support.commands.deployed import POSTGRESQL, SCHEDULER, deployed
from support.commands.forking import Forked
from support.commands.serving import GANGER
from support.objects.submitted_jobs import cron_job_of, deployment, job
from support.paths import REPO
from support.real_cluster.cluster import RealCluster

pytestmark = [
    needs_assets,
    pytest.mark.skipif(shutil.which("prometheus") is None, reason="prometheus is not installed"),
]

SHIPPED = REPO / "examples/monitoring"
DASHBOARD = json.loads((SHIPPED / "dashboard.json").read_text())
PANELS = {panel["title"]: panel["targets"] for panel in DASHBOARD["panels"]}
RULES = (SHIPPED / "alerts.yaml").read_text()
ALERT_NAMES = re.findall(r"- alert: (\w+)", RULES)
GANGER_PODS = "/api/v1/namespaces/ganger/pods"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
CRON_JOBS = "/apis/batch/v1/namespaces/default/cronjobs"
BLOCKED_RUNS_PANEL = "CronJobs whose next run cannot start"
RBAC = "rbac.authorization.k8s.io"


class Prometheus:
    """A client of Prometheus' HTTP API."""

    def __init__(self, client: httpx2.Client) -> None:
        self._client = client

    def is_ready(self) -> bool:
        with suppress(httpx2.ConnectError):
            return self._client.get("/-/ready").is_success
        return False

    def get(self, path: str, **parameters: str) -> Any:
        reply = self._client.get(f"/api/v1/{path}", params=parameters)
        assert reply.is_success, reply.text
        assert "warnings" not in reply.json(), reply.text
        return reply.json()["data"]

    def values(self, query: str) -> list[float]:
        """Return the current values of `query`, without NaN, for which Grafana draws nothing."""
        values = (float(each["value"][1]) for each in self.get("query", query=query)["result"])
        return [value for value in values if not math.isnan(value)]

    def alerts(self) -> list[tuple[str, str, str]]:
        """Return the name, state and summary of each pending or firing alert."""
        return sorted(
            (each["labels"]["alertname"], each["state"], each["annotations"]["summary"])
            for each in self.get("alerts")["alerts"]
        )

    def panel(self, title: str, cluster: str) -> list[list[float]]:
        """Return the values of each query of a panel, with the variables replaced as by Grafana."""
        variables = {"cluster": cluster, "__range": "6h", "__rate_interval": "1m"}
        return [self.values(Template(each["expr"]).substitute(variables)) for each in PANELS[title]]

    def empty_panels(self, cluster: str) -> set[str]:
        """Return the titles of the panels that have a query without a value."""
        return {title for title in PANELS if not all(self.panel(title, cluster))}


@contextmanager
def running(process: subprocess.Popen[bytes]) -> Iterator[subprocess.Popen[bytes]]:
    try:
        yield process
    finally:
        process.kill()
        process.wait(TIMEOUT_S)


@contextmanager
def run_prometheus(server: RealApiServer, folder: Path) -> Iterator[Prometheus]:
    """Its token has only the rights that prometheus.yaml asks for."""
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}]
    binding = {"roleRef": {"kind": "Role", "name": "pods"}, "subjects": [{"kind": "User", "name": "reader"}]}
    for plural, fields in (("roles", {"rules": rules}), ("rolebindings", binding)):
        server.post(f"/apis/{RBAC}/v1/namespaces/ganger/{plural}", {"metadata": {"name": "pods"}, **fields})

    config = yaml.safe_load((SHIPPED / "prometheus.yaml").read_text())
    config["global"] = {"evaluation_interval": "1s"}
    config["scrape_configs"][0]["scrape_interval"] = "1s"
    config["scrape_configs"][0]["kubernetes_sd_configs"][0] |= {
        "api_server": server.url,
        "authorization": {"credentials": "reader"},
        "tls_config": {"ca_file": "ca.crt"},
    }
    (folder / "prometheus.yaml").write_text(json.dumps(config))
    quick_rules = re.sub(r"for: \d+m", "for: 1s", RULES).replace("_blocked[5m]", "_blocked[5s]")
    (folder / "alerts.yaml").write_text(quick_rules)

    address = f"127.0.0.1:{free_port()}"
    options = ("--config.file=prometheus.yaml", "--storage.tsdb.path=tsdb", f"--web.listen-address={address}")
    with (
        (folder / "prometheus.log").open("wb") as log,
        running(subprocess.Popen(["prometheus", *options], cwd=folder, stdout=log, stderr=log)) as process,
        httpx2.Client(base_url=f"http://{address}", timeout=TIMEOUT_S, trust_env=False) as client,
    ):
        prometheus = Prometheus(client)
        wait_until(lambda: process.poll() is not None or prometheus.is_ready(), "Prometheus is ready")
        notes = (folder / "prometheus.log").read_text()
        if "field kubernetes_sd_configs not found" in notes:
            pytest.skip("this prometheus was built without Kubernetes discovery, as Debian's is")
        assert process.poll() is None, notes
        yield prometheus


def create_pod(server: RealApiServer, name: str, template: Manifest, port: int, phase: str) -> None:
    """Create a Pod of ganger that has the loopback address, and is not ready."""
    pod = deepcopy(template)
    pod["metadata"]["name"], pod["spec"]["nodeName"] = name, "system"
    pod["spec"]["containers"][0]["ports"][0]["containerPort"] = port
    server.post(GANGER_PODS, pod)
    status = {"status": {"phase": phase, "podIP": "127.0.0.1"}}
    as_merge = {"Content-Type": "application/merge-patch+json"}
    server.client.patch(f"{GANGER_PODS}/{name}/status", json=status, headers=as_merge).raise_for_status()


@contextmanager
def run_pod(
    server: RealApiServer, folder: Path, name: str, template: Manifest, cluster: str, *options: str
) -> Iterator[None]:
    """Run the command of the template's container, and create its Pod."""
    words = [word for word in template["spec"]["containers"][0]["args"] if not word.startswith("--metrics-")]
    words += ["--metrics-port=0", f"--kubeconfig={folder / 'admin.kubeconfig'}", *options]
    command = [GANGER, f"--store={folder / cluster}.db", f"--cluster={cluster}"]
    notes = folder / f"{name}.log"

    def ports() -> list[str]:
        return re.findall(r"metrics at http://127.0.0.1:(\d+)/", notes.read_text())

    with notes.open("wb") as log, running(Forked([*command, *words], stdout=log, stderr=log)) as process:
        wait_until(lambda: process.poll() is not None or ports(), f"{name} listens")
        assert process.poll() is None, notes.read_text()
        create_pod(server, name, template, int(ports()[0]), "Running")
        yield
    assert "Traceback" not in notes.read_text()


def template_of(component: str, variant: Path = POSTGRESQL) -> Manifest:
    return deployed("Deployment", variant)[f"ganger-{component}"]["spec"]["template"]


def job_named(name: str, gpus: int, scheduler: str = "ganger") -> Manifest:
    return job(1, gpus, schedulerName=scheduler) | {"metadata": {"name": name}}


def wait_for_phases(cluster: RealCluster, *phases: str) -> dict[str, Manifest]:
    """Act as the kubelets until the Pods of the namespace `default` have `phases`, which are sorted."""
    return cluster.wait_for(
        lambda pods: tuple(sorted(each["status"]["phase"] for each in pods.values())) == phases,
        f"the Pods are {phases}",
    )


def assert_becomes(read: Callable[[], object], expected: object) -> None:
    """As `wait_until`, but a failure shows the last value. On a busy machine, any scrape can time out."""
    until = time.monotonic() + TIMEOUT_S
    while (actual := read()) != expected and time.monotonic() < until:
        time.sleep(0.1)
    assert actual == expected


@pytest.fixture
def monitored(tmp_path: Path) -> Iterator[tuple[RealCluster, Prometheus]]:
    """One cluster, which a recorder calls `recorded`, and two replicas of a scheduler call `scheduled`."""
    with ExitStack() as stack:
        server = stack.enter_context(shared_api_server(tmp_path))
        cluster = RealCluster(server, tmp_path)
        # The controllers start only now, so that they create no Pods for the Deployments of deploy/.
        server.client.delete("/apis/apps/v1/namespaces/ganger/deployments").raise_for_status()
        controllers = "cronjob,job,deployment,replicaset"
        stack.enter_context(run_components(server, tmp_path, controllers=controllers, scheduler=True))
        prometheus = stack.enter_context(run_prometheus(server, tmp_path))
        cluster.create(node("system"), node("large", gpu=8), node("small", gpu=4))
        create_pod(server, "evicted", template_of("recorder"), free_port(), "Failed")
        create_pod(server, "server", template_of("server"), free_port(), "Running")
        stack.enter_context(run_pod(server, tmp_path, "recorder", template_of("recorder"), "recorded"))
        scheduler = template_of("scheduler", SCHEDULER)
        for name in ("first", "second"):
            stack.enter_context(
                run_pod(server, tmp_path, name, scheduler, "scheduled", "--metrics-namespaces")
            )
        yield cluster, prometheus


def test_prometheus_alerts_only_for_jobs_behind_a_service_and_fills_the_dashboard(
    monitored: tuple[RealCluster, Prometheus],
) -> None:
    cluster, prometheus = monitored

    # A service takes the large node, and a Job the small node. Another Job waits its turn.
    cluster.client.post(DEPLOYMENTS, json=deployment(1, 8)).raise_for_status()
    wait_for_phases(cluster, "Running")
    cluster.create(job_named("ends", 4))
    pods = wait_for_phases(cluster, "Running", "Running")
    cluster.create(job_named("next", 4))

    # The recorder and the schedulers are up. The server and the evicted Pod are no targets.
    assert_becomes(lambda: prometheus.values("up"), [1, 1, 1])
    waiting = 'ganger_unstarted_jobs{code="scheduling.resources", outlook="waiting"}'
    assert_becomes(lambda: prometheus.values(waiting), [1, 1, 1])

    # Two Jobs need the service's node. kube-scheduler refuses the second, so the recorder gives advice.
    cluster.client.post("/api/v1/namespaces", json={"metadata": {"name": "late"}}).raise_for_status()
    for each in (job_named("first", 8), job_named("second", 8, "default-scheduler")):
        cluster.client.post("/apis/batch/v1/namespaces/late/jobs", json=each).raise_for_status()
    stuck = "cannot start, and waiting will not help: scheduling.resources."
    assert_becomes(
        prometheus.alerts,
        [
            ("GangerJobStuck", "firing", f"2 job(s) in recorded {stuck}"),
            ("GangerJobStuck", "firing", f"2 job(s) in scheduled, namespace late, {stuck}"),
        ],
    )
    rules = [rule for group in prometheus.get("rules")["groups"] for rule in group["rules"]]
    assert {rule["name"]: rule["health"] for rule in rules} == dict.fromkeys(ALERT_NAMES, "ok")

    # The Job gets its turn, which gives the dashboard a wait to show.
    cluster.finish([each for name, each in pods.items() if name.startswith("ends-")])
    wait_for_phases(cluster, "Running", "Running", "Succeeded")

    (variable,) = (each for each in DASHBOARD["templating"]["list"] if each["type"] != "datasource")
    ((metric, label),) = re.findall(r"^label_values\((\w+), (\w+)\)$", variable["query"])
    assert prometheus.get(f"label/{label}/values", **{"match[]": metric}) == ["recorded", "scheduled"]
    titles = list(PANELS)
    of_scheduler = set(titles[titles.index("Schedulers that lead") :])
    assert_becomes(lambda: prometheus.empty_panels("recorded"), {BLOCKED_RUNS_PANEL, *of_scheduler})
    assert_becomes(
        lambda: prometheus.empty_panels("scheduled"), {BLOCKED_RUNS_PANEL, "Agreement with the scheduler"}
    )

    # Both replicas export the cluster, but nothing counts twice.
    totals = {"Allocated GPUs": [12, 12], "GPUs that jobs wait for": [16], "GPUs that they ask for": [16]}
    totals |= {"Schedulers that lead": [1], "Pending Pods": [1]}
    assert_becomes(
        lambda: {title: list(map(sum, prometheus.panel(title, "scheduled"))) for title in totals}, totals
    )


def wait_for_new_passes(prometheus: Prometheus) -> None:
    """Wait until all three processes have tested each next run in a pass that begins after this call."""
    is_newer = f"ganger_next_runs_tested_timestamp_seconds > bool {time.time()}"
    assert_becomes(lambda: prometheus.values(is_newer), [1, 1, 1])


def test_retiring_the_pool_of_a_cron_job_alerts_before_its_next_run_but_a_busy_pool_does_not(
    monitored: tuple[RealCluster, Prometheus],
) -> None:
    cluster, prometheus = monitored
    pool = node("training", gpu=8, labels={"pool": "training"})
    run = job(1, 8, schedulerName="ganger", nodeSelector={"pool": "training"})

    # A Job fills the pool, and another Job waits for it. The next run would only have to wait, too.
    cluster.create(pool, run | {"metadata": {"name": "runs"}})
    wait_for_phases(cluster, "Running")
    cluster.create(run | {"metadata": {"name": "waits"}})
    cluster.client.post(CRON_JOBS, json=cron_job_of(run, "nightly")).raise_for_status()
    waiting = 'ganger_unstarted_jobs{code="scheduling.resources", outlook="waiting"}'
    assert_becomes(lambda: prometheus.values(waiting), [1, 1, 1])
    watched = 'ganger_recorder_objects{resource=~"cronjobs.*"} > 0'
    assert_becomes(lambda: prometheus.values(watched), [1, 1])  # the standby reads the leader's log
    wait_for_new_passes(prometheus)
    assert_becomes(lambda: prometheus.values("ganger_next_runs_untested"), [0, 0, 0])
    assert prometheus.values("max_over_time(ganger_next_runs_blocked[1h])") == []
    assert_becomes(prometheus.alerts, [])

    # Both Jobs end, and the pool is retired. No job waits, so only the next run shows the harm.
    for phases in (("Pending", "Running"), ("Running", "Succeeded")):
        pods = wait_for_phases(cluster, *phases)
        cluster.finish([each for each in pods.values() if each["status"]["phase"] == "Running"])
    cluster.delete("Node", "training")
    text = (
        "The next run of a CronJob in {} cannot start, and waiting will not help. `ganger changes` lists all "
        "such runs. `ganger why cronjob/NAME -n {}` has the cause and the remedy."
    )
    assert_becomes(
        prometheus.alerts,
        [
            ("GangerNextRunBlocked", "firing", text.format("recorded", "NAMESPACE")),
            ("GangerNextRunBlocked", "firing", text.format("scheduled, namespace default,", "default")),
        ],
    )
    assert cluster.objects("Job").keys() == {"runs", "waits"}
    assert_becomes(lambda: prometheus.values("ganger_next_runs_blocked"), [1, 1, 1])
    assert_becomes(lambda: prometheus.panel(BLOCKED_RUNS_PANEL, "scheduled"), [[1]])

    # The pool comes back. The alert ends because the run can start, and not for lack of a test.
    cluster.create(pool)
    assert_becomes(prometheus.alerts, [])
    assert_becomes(lambda: prometheus.values("ganger_next_runs_untested"), [0, 0, 0])
    cluster.create(run | {"metadata": {"name": "next"}})
    wait_for_phases(cluster, "Running", "Succeeded", "Succeeded")
