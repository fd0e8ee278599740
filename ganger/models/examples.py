"""An example of each model, for its JSON schema. The examples fit together, and a cluster can start them."""

from collections.abc import Mapping
from typing import Any, Final

from pydantic import ConfigDict

_GANG_OF_TWO: Final = {"gang": {"minCount": 2}}

EXAMPLES: Final[Mapping[str, dict[str, Any]]] = {
    "Node": {
        "metadata": {"name": "gpu-1"},
        "status": {"allocatable": {"cpu": "32", "memory": "256Gi", "nvidia.com/gpu": "8", "pods": "110"}},
    },
    "PodGroup": {"metadata": {"name": "train"}, "spec": {"schedulingPolicy": _GANG_OF_TWO}},
    "Pod": {
        "metadata": {"generateName": "train-"},
        "spec": {
            "schedulingGroup": {"podGroupName": "train"},
            "containers": [
                {"name": "main", "image": "train:1", "resources": {"limits": {"nvidia.com/gpu": "4"}}}
            ],
        },
    },
    "CompositePodGroup": {
        "metadata": {"name": "serve"},
        "spec": {
            "workloadRef": {"workloadName": "serve", "templateName": "root"},
            "schedulingPolicy": {"gang": {"minGroupCount": 2}},
        },
    },
    "Workload": {
        "metadata": {"name": "serve"},
        "spec": {
            "compositePodGroupTemplates": [
                {
                    "name": "root",
                    "schedulingPolicy": {"gang": {"minGroupCount": 2}},
                    "podGroupTemplates": [
                        {"name": "prefill", "schedulingPolicy": _GANG_OF_TWO},
                        {"name": "decode", "schedulingPolicy": _GANG_OF_TWO},
                    ],
                }
            ]
        },
    },
    "WorkloadV1alpha1": {
        "metadata": {"name": "tune"},
        "spec": {"podGroups": [{"name": "workers", "policy": _GANG_OF_TWO}]},
    },
    "WorkloadV1alpha2": {
        "metadata": {"name": "eval"},
        "spec": {"podGroupTemplates": [{"name": "workers", "schedulingPolicy": _GANG_OF_TWO}]},
    },
    "PodGroupV1alpha2": {
        "metadata": {"name": "eval"},
        "spec": {
            "podGroupTemplateRef": {"workload": {"workloadName": "eval", "podGroupTemplateName": "workers"}},
            "schedulingPolicy": _GANG_OF_TWO,
            "disruptionMode": "PodGroup",
        },
    },
}
"""By the name of the model, without `apiVersion` and `kind`. The Pod is sent twice, and gets two names."""


def with_example(name: str) -> ConfigDict:
    """Return the configuration that puts the example of the model `name` into its schema."""
    return ConfigDict(json_schema_extra={"examples": [EXAMPLES[name]]})
