"""The objects of the simulated API server, as the controllers and the judge read them."""

from collections import defaultdict
from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from ganger.domain.kube.taints import UNREACHABLE_KEY
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.state.gating import GANG_MINIMUM
from ganger.domain.state.wanted_pods import JOB_NAME
from ganger.testing.manifests import GPU
from support.api_servers.unreliable_api_server import UnreliableApiServer, conditions_of, key_of

MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR
LONG_RUN = 10 * MINUTE
"""Only a run of this length earns a job another hour in its place, or justifies an eviction."""
SERVICE_NAME = "app"


class Pod(NamedTuple):
    """`job` is the key of the Pod's owner, or its own key. `grace_end` is its deletionTimestamp."""

    key: str
    job: str
    is_gangers: bool
    gpus: int
    priority: int
    minimum: int
    node: str | None
    phase: str
    grace_end: int | None
    created: int
    started: int | None
    is_service: bool
    is_rejected: bool
    is_preempted: bool

    @property
    def has_ended(self) -> bool:
        return self.phase in ("Succeeded", "Failed")

    @property
    def is_active(self) -> bool:
        return not self.has_ended and self.grace_end is None

    @property
    def uses_node(self) -> bool:
        return self.node is not None and not self.has_ended


def read_pod(body: dict) -> Pod:
    metadata, spec = body["metadata"], body["spec"]
    labels, deleted = metadata.get("labels", {}), metadata.get("deletionTimestamp")
    status, disruption = body["status"], conditions_of(body).get("DisruptionTarget", {})
    return Pod(
        key=key_of(body),
        job=f"{metadata['namespace']}/{labels.get(JOB_NAME) or labels.get(SERVICE_NAME, metadata['name'])}",
        is_gangers=spec["schedulerName"] == "ganger",
        gpus=int(spec["containers"][0]["resources"]["requests"][GPU]),
        priority=spec["priority"],
        minimum=int(labels.get(GANG_MINIMUM, 1)),
        node=spec.get("nodeName"),
        phase=body["status"]["phase"],
        grace_end=deleted and parse_rfc3339(deleted),
        created=parse_rfc3339(metadata["creationTimestamp"]),
        started=parse_rfc3339(status["startTime"]) if "startTime" in status else None,
        is_service=SERVICE_NAME in labels,
        is_rejected="reason" in status,
        is_preempted=(disruption.get("status"), disruption.get("reason"))
        == ("True", "PreemptionByScheduler"),
    )


class Objects:
    """The current Pods and Nodes of `server`. A Pod is parsed again only when it has changed."""

    def __init__(self, server: UnreliableApiServer) -> None:
        self.server = server
        self._version = -1
        self._parsed: dict[str, tuple[dict, Pod]] = {}
        self._by_job: dict[str, list[Pod]] = {}
        self._on_nodes: list[Pod] = []
        self._nodes: dict[str, dict] = {}
        self._schedulable: list[str] = []

    @property
    def now(self) -> int:
        return self.server.clock.now()

    def pod(self, key: str) -> Pod | None:
        body = self.server.objects.get(("Pod", key))
        return body and read_pod(body)

    def by_job(self) -> dict[str, list[Pod]]:
        self._refresh()
        return self._by_job

    def on_nodes(self) -> list[Pod]:
        """The Pods that are bound and have not ended."""
        self._refresh()
        return self._on_nodes

    def owners(self) -> Iterator[tuple[str, dict]]:
        """Yield the Jobs and Deployments with their keys."""
        return (
            (key, body) for (kind, key), body in self.server.objects.items() if kind in ("Job", "Deployment")
        )

    def deadline_of(self, job: str) -> float:
        body = self.server.objects.get(("Job", job))
        if body is None or "activeDeadlineSeconds" not in body["spec"]:
            return inf
        return parse_rfc3339(body["status"]["startTime"]) + body["spec"]["activeDeadlineSeconds"] * SECOND

    def allowed_disruptions(self, job: str) -> float:
        """Return how many Pods of `job` its PodDisruptionBudget lets go. The budget has the job's name."""
        budget = self.server.objects.get(("PodDisruptionBudget", job))
        return inf if budget is None else budget["status"]["disruptionsAllowed"]

    def nodes(self) -> dict[str, dict]:
        self._refresh()
        return self._nodes

    def schedulable_nodes(self) -> list[str]:
        self._refresh()
        return self._schedulable

    def is_unreachable(self, node: str) -> bool:
        taints = self.nodes()[node]["spec"].get("taints", ()) if node in self.nodes() else ()
        return any(each["key"] == UNREACHABLE_KEY for each in taints)

    def gpus_of(self, node: str) -> int:
        return int(self.server.objects["Node", node]["status"]["allocatable"][GPU])

    def free_gpus(self, node: str) -> int:
        return self.gpus_of(node) - sum(pod.gpus for pod in self.on_nodes() if pod.node == node)

    def _refresh(self) -> None:
        if self._version == self.server.version:
            return
        before, self._parsed, by_job = self._parsed, {}, defaultdict(list)
        for key, body in self.server.pods().items():
            known = before.get(key)
            _, pod = self._parsed[key] = known if known and known[0] is body else (body, read_pod(body))
            by_job[pod.job].append(pod)
        self._nodes = {key: body for (kind, key), body in self.server.objects.items() if kind == "Node"}
        specs = ((name, body["spec"]) for name, body in self._nodes.items())
        self._schedulable = [
            name for name, spec in specs if not (spec.get("taints") or spec.get("unschedulable"))
        ]
        self._by_job, self._version = dict(by_job), self.server.version
        self._on_nodes = [pod for _, pod in self._parsed.values() if pod.node and not pod.has_ended]
