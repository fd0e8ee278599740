"""A dump has what ganger reads of a cluster, and nothing else."""

import json
from contextlib import closing
from copy import deepcopy
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import pytest
import yaml

from ganger.sources.reading.dump_writer import write_dump
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.real_api_server import needs_assets
from support.api_servers.scripted_api_server import write_kubeconfig
from support.api_servers.shared_planes import shared_api_server
from support.commands.cli_world import Ganger
from support.objects.build import Manifest
from support.objects.saved import saved_cluster, saved_names
from support.paths import DATA
from support.running.observed import FOREIGN, NATIVE, as_listed, read_changes
from support.stores.empty_store import open_new_store

SECRET = "hunter2"
NOW = "2027-01-15T00:00:00Z"
"""An API server tells its time in whole seconds."""
WATCHES = [path for path in (*NATIVE, *sorted(FOREIGN.rglob("*"))) if ".jsonl" in path.name]
IN_CONTAINER = {
    "env": [{"name": SECRET, "valueFrom": {"secretKeyRef": {"name": SECRET, "key": SECRET}}}],
    "livenessProbe": {"httpGet": {"path": f"/?token={SECRET}", "port": 80}},
    "volumeMounts": [{"name": "data", "mountPath": SECRET}],
    "workingDir": SECRET,
}


def save(folder: Path, objects: list[Manifest]) -> tuple[Path, Path]:
    """Write `objects` as kubectl does, and as `ganger dump` does."""
    folder = Path(mkdtemp(dir=folder))
    whole, dump = folder / "whole.json", folder / "dump.json"
    whole.write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": objects, "ganger": {"time": NOW}})
    )
    with open_file_source(whole, whole.name, ReadTally()) as source, dump.open("wb") as file:
        write_dump(source, file)
    return whole, dump


def log_of(file: Path) -> list[Any]:
    """Return the events from which each answer about `file` is computed."""
    clock = VirtualClock(0)
    with closing(open_new_store(file.with_suffix(".db"))) as store:
        cluster = Cluster.open(store, "observed", clock=clock)
        with open_file_source(file, file.name, ReadTally()) as source:
            write_sources_to_log(cluster, clock, [source])
        return [json.loads(each.line) for each in cluster.log.read(0)]


def plant_secrets(value: Any, field: str = "") -> None:
    """Add an annotation to all metadata, and unread fields to each container and its status."""
    if isinstance(value, list):
        for each in value:
            plant_secrets(each, field)
    elif isinstance(value, dict):
        for name, each in value.items():
            plant_secrets(each, name)
        if field == "metadata":
            value["annotations"] = {**(value.get("annotations") or {}), "kapp.k14s.io/original": SECRET}
        if field in ("containers", "initContainers"):
            value.update(IN_CONTAINER)
        if field in ("", "metadata", "containers", "containerStatuses", "conditions", "volumes"):
            value["unread"] = SECRET


@pytest.mark.slow(one_in=33, ci_one_in=10)
@pytest.mark.parametrize("name", saved_names())
def test_trimmed_dump_yields_the_same_events_as_the_full_objects(name: str, tmp_path: Path) -> None:
    whole, dump = save(tmp_path, saved_cluster(name))
    assert log_of(dump) == log_of(whole)


@pytest.mark.slow(one_in=8, ci_one_in=3)
@pytest.mark.parametrize("watch", WATCHES, ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_trimmed_dump_taken_mid_recording_yields_same_events_as_full_objects(
    watch: Path, tmp_path: Path
) -> None:
    changes = read_changes(watch)
    whole, dump = save(tmp_path, as_listed(changes[: len(changes) * 2 // 3])["items"])
    assert log_of(dump) == log_of(whole)


def test_dump_drops_unread_fields_with_secrets_from_every_kind(tmp_path: Path) -> None:
    clusters = map(saved_cluster, saved_names())
    of_kind = {(each["apiVersion"], each["kind"]): each for objects in clusters for each in objects}
    claims = yaml.safe_load_all((DATA / "admission" / "claim_kinds.yaml").read_text())
    objects = deepcopy([*of_kind.values(), *claims])
    plant_secrets(objects)
    _, dump = save(tmp_path, objects)
    saved = json.loads(dump.read_text())["items"]
    assert len({each["kind"] for each in saved}) > 40
    assert [each["kind"] for each in saved if SECRET in json.dumps(each)] == []


def test_dump_omits_container_output_and_unused_kubernetes_events(tmp_path: Path) -> None:
    states = [
        {"terminated": {"exitCode": 1, "reason": "Error", "message": f"password {SECRET} is wrong"}},
        {"terminated": {"exitCode": 128, "reason": "StartError", "message": f'exec: "{SECRET}": not found'}},
    ]
    status = {"phase": "Failed", "containerStatuses": [{"name": "c", "state": each} for each in states]}
    metadata = {"name": "a", "namespace": "default"}
    about = {"apiVersion": "v1", "kind": "Pod", **metadata}
    events = [
        {
            "kind": "Event",
            "involvedObject": about,
            "metadata": {**metadata, "name": kind},
            "type": kind,
            **said,
        }
        for kind, said in (
            ("Normal", {"reason": "Injected", "message": SECRET}),
            ("Warning", {"reason": "Failed", "message": f'exec: "{SECRET}": not found'}),
        )
    ]
    pod = {"kind": "Pod", "metadata": metadata, "spec": {"nodeName": "n"}, "status": status}
    whole, dump = save(tmp_path, [{"apiVersion": "v1", **each} for each in (pod, *events)])
    assert SECRET not in dump.read_text()
    assert dump.read_text().count("not found") == 2
    assert log_of(dump) == log_of(whole)


def test_dump_skips_too_deeply_nested_object_and_records_a_warning(tmp_path: Path) -> None:
    nested: Any = SECRET
    for _ in range(40):
        nested = {"a": nested}
    metadata = {"name": "deep", "namespace": "default"}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {"parallelism": nested}}
    saved = json.loads(save(tmp_path, [job])[1].read_text())
    assert saved["items"] == []
    (lack,) = saved["ganger"]["lacks"]
    assert lack.endswith("could not be read: Invalid value: must be nested at most 32 deep")


@needs_assets
def test_a_dump_of_a_real_server_has_no_secret_and_the_same_answer(
    tmp_path: Path, capsys, monkeypatch
) -> None:
    ganger, dump = Ganger(capsys, monkeypatch), tmp_path / "dump.json"
    named = {"name": "data", "annotations": {"kapp.k14s.io/original": SECRET}}
    volume = {"accessModes": ["ReadWriteOnce"], "storageClassName": "data"}
    container = {"name": "c", "image": "train", "resources": {"limits": {"cpu": "64"}}, **IN_CONTAINER}
    spec = {
        "containers": [container],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    hook = {"name": "a.example.com", "clientConfig": {"url": f"https://hook.invalid/{SECRET}"}}
    objects = {
        "/apis/storage.k8s.io/v1/storageclasses": {
            "provisioner": "disk.example.com",
            "parameters": {"password": SECRET},
            "mountOptions": [SECRET],
        },
        "/api/v1/persistentvolumes": {
            "spec": {
                **volume,
                "capacity": {"storage": "1Gi"},
                "csi": {
                    "driver": "disk.example.com",
                    "volumeHandle": "1",
                    "volumeAttributes": {"key": SECRET},
                },
                "mountOptions": [SECRET],
            }
        },
        "/api/v1/namespaces/default/persistentvolumeclaims": {
            "spec": {**volume, "resources": {"requests": {"storage": "1Gi"}}}
        },
        "/api/v1/nodes": {"status": {"allocatable": {"cpu": "8", "pods": "10"}}},
        "/api/v1/namespaces/default/pods": {"spec": spec},
        "/apis/batch/v1/namespaces/default/jobs": {
            "spec": {
                "suspend": True,
                "template": {"metadata": named, "spec": {**spec, "restartPolicy": "Never"}},
            }
        },
        # It has no rules, so the server never calls it.
        "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations": {
            "webhooks": [{**hook, "sideEffects": "None", "admissionReviewVersions": ["v1"]}]
        },
    }
    with shared_api_server(tmp_path) as server:
        for path, manifest in objects.items():
            server.post(path, {"metadata": named, **manifest})
        kubeconfig = write_kubeconfig(tmp_path, server.url, cluster=server.cluster, user={"token": "admin"})
        assert ganger("dump", "-o", str(dump), "--kubeconfig", str(kubeconfig)).code == 0
        for job in ("pod/data", "job/data"):
            live, saved = (
                json.loads(ganger("why", job, "-o", "json", *source).out)
                for source in (("--kubeconfig", str(kubeconfig)), ("-f", str(dump)))
            )
            assert live["findings"]
            assert (saved["findings"], saved["wouldHelp"]) == (live["findings"], live["wouldHelp"])
    items = json.loads(dump.read_text())["items"]
    assert sum(each["metadata"]["name"] == "data" for each in items) == len(objects)
    assert SECRET not in dump.read_text()
