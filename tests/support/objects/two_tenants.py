"""Clusters with two tenants: the namespace `default`, and `zzteam`, whose own names all begin with `zz`.

Most of these names have no hyphen and no digit, so that their form does not show that they are names.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.times import SECOND
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.testing.manifests import budget, priority_class
from ganger.worker.cycle_worker import Worker
from support.objects.build import Manifest, composite, group, node, pod
from support.running.api_world import Api
from support.running.observed import recorded

THEIRS = "zzteam"
HOST = "kubernetes.io/hostname"


def secrets_of(api: Api) -> re.Pattern[str]:
    """Finds the names and the uids of the other tenant."""
    payloads = (json.loads(each.line)["payload"] for each in api.served.cluster.log.read())
    theirs = (each["object"] for each in payloads if "object" in each and each["key"].startswith(THEIRS))
    return re.compile("|".join({r"\bzz[a-z]+", *(each["metadata"]["uid"] for each in theirs)}))


def simulate(api: Api) -> list[int]:
    """Let both tenants get in each other's way. Returns the positions after the steps."""
    positions = []
    for _ in _steps(api):
        Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 20 * SECOND)
        positions.append(api.served.log.head().position)
    return positions


def observe(api: Api, folder: Path, system: str) -> None:
    """Follow the recording in which `urgent` preempts `batch`, with `urgent` as the other tenant's."""
    lines = []
    for change in recorded(f"{system}/preempted"):
        line = json.dumps(change).replace("default/urgent", f"{THEIRS}/urgent").replace("urgent", "zzurgent")
        if "urgent" in change["object"]["metadata"]["name"]:
            line = line.replace('"namespace": "default"', f'"namespace": "{THEIRS}"')
        lines.append(line)
    file = folder / "observed.json"
    file.write_text("\n".join(lines))
    with open_file_source(file, file.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []


def _steps(api: Api) -> Iterator[object]:
    cluster = api.served.requests.cluster
    apart = {"matchExpressions": [{"key": "app", "operator": "In", "values": ["web", "zzdb"]}]}
    term = {"labelSelector": apart, "namespaceSelector": {}, "topologyKey": HOST}
    repels = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    stuck = _their_pod("zzstuck", 4, "n2", terminationGracePeriodSeconds=0)
    stuck["metadata"]["finalizers"] = ["zzcorp.example/keep"]
    yield cluster.apply(
        [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": THEIRS}},
            *(node(name, labels={HOST: name}) for name in ("n1", "n2", "n3")),
            priority_class("high", 100),
            budget("zzbudget", namespace=THEIRS, labels={"app": "zzapp"}, minAvailable=1),
            _their_pod("zzholder", 6, "n1", affinity=repels),
            stuck,
            composite("zztree", 1, namespace=THEIRS),
            group("zzleaf", 1, namespace=THEIRS, **_child_of("zztree")),
            _their_pod("zzmember", 4, "n2", group="zzleaf"),
            _their_pod("zzgated", 1, "n1", gates=["zzgate"]),
            _their_pod("zzlost", 1, "n1", group="zzmissing"),
            _our_pod("victim", 8, "n3"),
        ]
    )
    yield cluster.apply(
        [
            composite("tree", 1),
            group("train", 1, **_child_of("tree")),
            _our_pod("twin-0", 3, "n1", group="train"),
            _our_pod("web", 1, "n1", labels={"app": "web"}),
            _our_pod("urgent", 8, "n2", priorityClassName="high"),
            group("zzrush", 1, namespace=THEIRS, priorityClassName="high"),
            _their_pod("zzrusher", 8, "n3", group="zzrush", priorityClassName="high"),
        ]
    )
    yield cluster.apply([_their_pod("twin-0", 1, "n1"), _their_pod("zzwaiter", 7, "n1")])
    yield cluster.delete([(POD, f"{THEIRS}/zzrusher"), (POD_GROUP, f"{THEIRS}/zzrush")], grace=0)


def _child_of(parent: str) -> Manifest:
    return {"parentCompositePodGroupName": parent, "workloadRef": {"workloadName": "w", "templateName": "t"}}


def _our_pod(name: str, cores: int, host: str, **fields: Any) -> Manifest:
    return pod(name, cpu=cores * 1000, nodeSelector={HOST: host}, **fields)


def _their_pod(name: str, cores: int, host: str, **fields: Any) -> Manifest:
    made = _our_pod(name, cores, host, namespace=THEIRS, labels={"app": "zzapp"}, **fields)
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": f"zzjob{name}", "uid": "zzuid"}
    made["metadata"]["ownerReferences"] = [owner]
    return made
