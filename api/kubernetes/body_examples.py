"""The examples of request bodies in the OpenAPI document. Together they are a gang that starts."""

from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.kube.kinds import NODE, POD, POD_GROUP, Kind

EXAMPLES: Final[Mapping[Kind, dict[str, Any]]] = {
    NODE: {
        "metadata": {"name": "gpu-1"},
        "status": {"allocatable": {"cpu": "32", "memory": "256Gi", "nvidia.com/gpu": "8", "pods": "110"}},
    },
    POD_GROUP: {"metadata": {"name": "train"}, "spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}},
    POD: {
        "metadata": {"generateName": "train-"},
        "spec": {
            "schedulingGroup": {"podGroupName": "train"},
            "containers": [
                {"name": "main", "image": "train:1", "resources": {"limits": {"nvidia.com/gpu": "4"}}}
            ],
        },
    },
}
"""Without `apiVersion` and `kind`, which each route adds. The Pod is sent twice, and gets two names."""
