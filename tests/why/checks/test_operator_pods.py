"""Findings about the operator of a job without a status, and the operator settings that are recorded."""

import json
import re

import msgspec
import pytest

from ganger.domain.kube.phrase import Audience
from ganger.interpreting.workloads.jobs.operators import OPERATORS, WATCHED
from ganger.interpreting.workloads.jobs.readers.apps import DeploymentReader
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from ganger.sources.reading.dump_writer import write_dump
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.why.question import why_job
from support.objects.job_objects import NODE, TEMPLATE, new_job, replicated, subject
from support.questions.asking import answer, case_of
from support.questions.creating import spec_of, thing

OWN = {"valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}
SECRET = {"valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}


def running(name, namespace="ops"):
    return thing("Pod", name, namespace=namespace, spec=spec_of(nodeName="n"), status={"phase": "Running"})


def deployment(name, *args, replicas=1, **env):
    variables = [{"name": key, **value} for key, value in env.items()]
    template = {
        "spec": {"containers": [{"name": "main", "image": "i", "args": list(args), "env": variables}]}
    }
    spec = {"replicas": replicas, "template": template}
    return thing("Deployment", name, api="apps/v1", namespace="ops", spec=spec)


def installed(name, *args):
    return [deployment(name, *args), running(f"{name}-1")]


def unhandled(kind, **spec):
    return {key: value for key, value in new_job(kind, **spec).items() if key != "status"}


CLUSTER = [NODE, running("dns", "kube-system"), running("web", "team")]
TORCH = unhandled("PyTorchJob", pytorchReplicaSpecs={"Master": {"template": TEMPLATE}})
FLINK = thing("FlinkCluster", "train", api="example.com/v1", spec={"template": TEMPLATE})


def test_every_custom_kind_with_a_reader_has_an_operator():
    assert {each.controller for each in READERS if "." in each.declared.kind.group} == set(OPERATORS)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("job", "name"),
    [
        (TORCH, "training-operator"),
        (unhandled("Workflow"), "argo-workflow-controller"),
        (unhandled("JobSet", replicatedJobs=[replicated("w", 1)]), "jobset-controller-manager"),
        (FLINK, "flink-operator"),
    ],
)
def test_job_without_status_reports_operator_state_and_command(job, name):
    for objects, words, command in [
        (installed("ingress-controller"), "be installed", "get deployments"),
        (
            installed(name),
            f"{name}-1, which is named like its operator, is running",
            f"logs {name}-1 --all-containers -n ops",
        ),
        ([deployment(name, replicas=0)], "scaled to zero", f"scale deployment {name}"),
        ([deployment(name)], "has no Pod", f"describe deployment {name}"),
    ]:
        told = answer([*CLUSTER, job, *objects], subject(job))
        assert re.search("has no status|has given it a status", told.findings[0].text)
        assert words in told.findings[0].text
        assert command in told.would_help[0].commands[0]


def test_an_operator_is_not_called_absent_if_one_namespace_was_read():
    told = answer([NODE, running("web", "team"), TORCH], subject(TORCH))
    assert "cannot tell whether its operator is running" in told.findings[0].text


def test_an_operator_is_not_called_absent_if_names_are_redacted():
    job = TORCH | {"metadata": TORCH["metadata"] | {"name": "x12-x7"}}
    told = answer([*CLUSTER, job, *installed("x3-x4")], subject(job))
    assert "cannot tell whether its operator is running" in told.findings[0].text


def test_missing_operator_is_reported_after_exceeded_quota():
    quota = thing("ResourceQuota", "q", spec={"hard": {"pods": "0"}}, status={"hard": {"pods": "0"}})
    first, second, *_ = answer([*CLUSTER, TORCH, quota], subject(TORCH)).findings
    assert first.code == "creation.quotaExceeded"
    assert "training-operator does not seem to be installed" in second.summary


def test_the_operator_for_the_namespace_of_the_job_is_chosen():
    both = [
        *installed("training-operator", "-namespace=a"),
        *installed("training-operator-b", "-namespace=team"),
    ]
    told = answer([*CLUSTER, TORCH, *both], subject(TORCH))
    assert "training-operator-b-1" in told.findings[0].text
    assert "that operator watches namespace team" in told.findings[0].text


def test_a_tenant_sees_neither_the_operator_nor_its_namespaces():
    with case_of(
        [*CLUSTER, TORCH, *installed("x9-training-operator", "--namespace=x9")], subject(TORCH)
    ) as case:
        assert "watches only namespace x9" in why_job(case.cluster, case.ref).findings[0].text
        told = why_job(case.cluster, case.ref, sees=Audience.for_tenant("team").sees)
    assert "watches only other namespaces" in told.findings[0].text
    assert b"x9" not in msgspec.json.encode(told)


@pytest.mark.parametrize(
    ("operator", "watched"),
    [
        (deployment("workflow-controller", "--namespaced", "--token=hunter2"), ["ops"]),
        (deployment("workflow-controller", "--namespaced", "--managed-namespace", "a"), ["a"]),
        (deployment("workflow-controller", "--namespaced=false", "--managed-namespace=a"), []),
        (deployment("workflow-controller", ARGO_NAMESPACED={"value": "true"}), ["ops"]),
        (deployment("workflow-controller"), None),
        (deployment("training-operator", KUBEFLOW_NAMESPACE=OWN, KEY={"value": "hunter2"}), ["ops"]),
        (deployment("training-operator", "--namespace=a", KUBEFLOW_NAMESPACE=OWN), ["a"]),
        (deployment("mpi-operator", "--lock-namespace=a"), []),
        (deployment("mpi-operator", "--namespace=$(HOME)", HOME=OWN), ["ops"]),
        (deployment("mpi-operator", "sh", "-c", "run --namespace=a"), None),
        (deployment("kuberay-operator", "--watch-namespace", "b,a"), ["a", "b"]),
        (deployment("kuberay-operator", "--config=/etc/ray"), None),
        (deployment("spark-operator-controller", '--namespaces=""'), []),
        (deployment("spark-operator-controller", "--namespaces=a", "--namespace-selector=x=y"), None),
        (deployment("flink-operator", WATCH_NAMESPACE={"value": "a"}), ["a"]),
        (deployment("flink-operator", WATCH_NAMESPACE=SECRET), None),
        (deployment("flink-operator", "--watch-namespace", "--token=hunter2"), None),
        (deployment("flink-operator", 5), None),
        (deployment("web", WATCH_NAMESPACE={"value": "a"}), None),
    ],
)
def test_a_record_and_a_dump_keep_only_the_watched_namespaces(operator, watched, tmp_path):
    listed, dumped = tmp_path / "list.json", tmp_path / "dump.json"
    listed.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [operator]}))
    with open_file_source(listed, listed.name, ReadTally()) as source, dumped.open("wb") as file:
        write_dump(source, file)
    for manifest in (operator, json.loads(dumped.read_text())["items"][0]):
        kept = pick_declared_fields(DeploymentReader.declared, manifest).body
        assert json.loads(kept).get(WATCHED) == watched
        assert b"hunter2" not in kept + dumped.read_bytes()
