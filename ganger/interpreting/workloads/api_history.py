"""Which releases of Kubernetes serve the kinds and fields of gangs and devices.

Sources: the tags v0.33 to v0.37 of k8s.io/api; for 1.38, its announcement. A feature gate can still turn
each of them off.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    DEVICE_CLASS,
    DEVICE_TAINT_RULE,
    POD,
    POD_GROUP,
    RESOURCE_CLAIM,
    RESOURCE_CLAIM_TEMPLATE,
    RESOURCE_SLICE,
    WORKLOAD,
    Kind,
)
from ganger.domain.kube.version_rules import NEWEST

UNRELEASED: Final = NEWEST + 1
"""The first minor version of an API that no known release has."""


class ServedApi(NamedTuple):
    """The first and the last minor version that serve a kind or a field. `last` is None if it still exists.

    `kind` is the kind that the API server must serve for it. A cluster can have that kind turned off.
    """

    kind: Kind
    first: int
    last: int | None = None


KIND_VERSIONS: Final[Mapping[tuple[str, str], ServedApi]] = {
    (api.kind.qualified_name, version): api
    for version, api in (
        ("v1alpha1", ServedApi(WORKLOAD, 35, 35)),
        ("v1alpha2", ServedApi(WORKLOAD, 36, 36)),
        ("v1alpha3", ServedApi(WORKLOAD, 37)),
        ("v1beta1", ServedApi(WORKLOAD, 37)),
        ("v1", ServedApi(WORKLOAD, UNRELEASED)),
        ("v1alpha2", ServedApi(POD_GROUP, 36, 36)),
        ("v1alpha3", ServedApi(POD_GROUP, 37)),
        ("v1beta1", ServedApi(POD_GROUP, 37)),
        ("v1", ServedApi(POD_GROUP, UNRELEASED)),
        ("v1alpha3", ServedApi(COMPOSITE_POD_GROUP, 37)),
        ("v1beta1", ServedApi(COMPOSITE_POD_GROUP, 38)),
        ("v1", ServedApi(DEVICE_CLASS, 34)),
        ("v1", ServedApi(RESOURCE_CLAIM, 34)),
        ("v1", ServedApi(RESOURCE_CLAIM_TEMPLATE, 34)),
        ("v1", ServedApi(RESOURCE_SLICE, 34)),
        ("v1", ServedApi(DEVICE_TAINT_RULE, 37)),
    )
}
"""By qualified kind and API version."""

_GROUPS_OF_1_36: Final = ServedApi(POD_GROUP, 36)
_GROUPS_OF_1_37: Final = ServedApi(POD_GROUP, 37)
_TREES: Final = ServedApi(COMPOSITE_POD_GROUP, 37)
_OF_RUNTIMES: Final = {
    "spec.scheduling": _GROUPS_OF_1_37,
    "spec.template.spec.scheduling": _GROUPS_OF_1_37,
    "spec.template.spec.replicatedJobs.*.template.spec.scheduling": _GROUPS_OF_1_37,
}

RUNTIME: Final = "runtime"
"""The field in which a completed TrainJob has the spec of its runtime, or None if that does not exist."""

FIELDS: Final[Mapping[str, Mapping[str, ServedApi]]] = {
    POD.qualified_name: {
        "spec.workloadRef": ServedApi(WORKLOAD, 35, 35),
        "spec.schedulingGroup": _GROUPS_OF_1_36,
    },
    POD_GROUP.qualified_name: {
        "spec.schedulingConstraints": _GROUPS_OF_1_36,
        "spec.resourceClaims": _GROUPS_OF_1_36,
        "spec.preemptionPolicy": _GROUPS_OF_1_37,
        "spec.parentCompositePodGroupName": _TREES,
    },
    WORKLOAD.qualified_name: {
        "spec.podGroupTemplates.*.schedulingConstraints": _GROUPS_OF_1_36,
        "spec.podGroupTemplates.*.resourceClaims": _GROUPS_OF_1_36,
        "spec.podGroupTemplates.*.preemptionPolicy": _GROUPS_OF_1_37,
        "spec.compositePodGroupTemplates": _TREES,
    },
    "Job.batch": {"spec.scheduling": _GROUPS_OF_1_37},
    "CronJob.batch": {"spec.jobTemplate.spec.scheduling": _GROUPS_OF_1_37},
    "Deployment.apps": {"spec.scheduling": ServedApi(POD_GROUP, 38)},
    "JobSet.jobset.x-k8s.io": {
        "spec.scheduling": _GROUPS_OF_1_37,
        "spec.replicatedJobs.*.template.spec.scheduling": _GROUPS_OF_1_37,
    },
    "LeaderWorkerSet.leaderworkerset.x-k8s.io": {"spec.scheduling": _GROUPS_OF_1_37},
    "TrainJob.trainer.kubeflow.org": {f"{RUNTIME}.{path}": api for path, api in _OF_RUNTIMES.items()},
    "TrainingRuntime.trainer.kubeflow.org": _OF_RUNTIMES,
    "ClusterTrainingRuntime.trainer.kubeflow.org": _OF_RUNTIMES,
}
"""By qualified kind and path, in which `*` is each item of a list.

A Pod's fields also apply to Pod templates. A custom resource has the releases whose groups its operator
creates.
"""
