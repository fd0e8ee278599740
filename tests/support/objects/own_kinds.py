"""The kind of job that the manual declares, and jobs of it."""

import yaml

from support.paths import REPO

ELASTIC_KIND_TEXT = (REPO / "examples/own-kind/kinds.yaml").read_text()
ELASTIC_KIND = yaml.safe_load(ELASTIC_KIND_TEXT)
SECRET = "hunter2"


def template(gpus=8):
    container = {
        "name": "main",
        "image": "train",
        "args": [SECRET],
        "env": [{"name": "KEY", "value": SECRET}],
        "resources": {"limits": {"nvidia.com/gpu": gpus}},
    }
    return {"spec": {"containers": [container]}}


def elastic_job(name, workers, **spec):
    return {
        "apiVersion": "elastic.example.com/v1alpha1",
        "kind": "ElasticJob",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"replicaSpecs": {"worker": {"replicas": workers, "template": template()}}, **spec},
    }


def kind_with(name=None, /, **spec):
    metadata = {"name": name or ELASTIC_KIND["metadata"]["name"]}
    return {**ELASTIC_KIND, "metadata": metadata, "spec": {**ELASTIC_KIND["spec"], **spec}}
