"""The kinds by which Kueue decides, with the fields of both versions of its API.

The status of a queue changes with each Workload. So its figures are not stored: they follow from the
Workloads. Of `status.fairSharing` only the presence is stored, which shows that fair sharing is on.
The same is true of `status.effectiveQuotas`, which shows that the quotas of the spec may not apply.
"""

from typing import Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.traits import DEFAULT_TRAITS, OF_JOB, Traits
from ganger.interpreting.workloads.trimming.declaration import (
    CONDITIONS,
    REPLACED_SLICE,
    FieldContent,
    Fields,
    ReadKind,
    fields,
)

KUEUE_GROUP: Final = "kueue.x-k8s.io"
KUEUE_VERSIONS: Final = ("v1beta2", "v1beta1")


def _kueue_kind(
    name: str, plural: str, kept: Fields, traits: Traits = DEFAULT_TRAITS, *, namespaced: bool = False
) -> ReadKind:
    kind = Kind(
        name=name,
        group=KUEUE_GROUP,
        versions=KUEUE_VERSIONS,
        plural=plural,
        namespaced=namespaced,
        traits=traits,
    )
    return ReadKind(kind, kept)


_QUOTAS: Final = fields(
    fairSharing=fields("weight"),
    resourceGroups=fields(
        "coveredResources",
        flavors=fields("", "name", resources=fields("name nominalQuota borrowingLimit lendingLimit")),
    ),
)

KUEUE_WORKLOAD: Final = _kueue_kind(
    "Workload",
    "workloads",
    fields(
        spec=fields(
            "active maximumExecutionTimeSeconds priority priorityClassSource",
            "queueName priorityClassName",
            priorityClassRef=fields("group kind", "name"),
            podSets=fields(
                "count minCount",
                "name",
                template=FieldContent.POD_TEMPLATE,
                topologyRequest=fields(
                    "unconstrained podSetSliceSize",
                    "required preferred podSetGroupName podSetSliceRequiredTopology",
                    podsetSliceRequiredTopologyConstraints=fields("size", "topology"),
                ),
            ),
        ),
        status=fields(
            "accumulatedPastExecutionTimeSeconds accumulatedPastExexcutionTimeSeconds",
            "clusterName",
            admission=fields(
                "",
                "clusterQueue",
                podSetAssignments=fields(
                    "count",
                    "name",
                    flavors=FieldContent.NAMES_BY_RESOURCE,
                    resourceUsage=FieldContent.AMOUNTS,
                ),
            ),
            admissionChecks=fields("state lastTransitionTime", "name", message=FieldContent.TEXT),
            conditions=CONDITIONS,
            reclaimablePods=fields("count", "name"),
            requeueState=fields("count requeueAt"),
            resourceRequests=fields("", "name", resources=FieldContent.AMOUNTS),
            schedulingStats=fields(evictions=fields("count reason underlyingCause")),
        ),
    ),
    OF_JOB,
    namespaced=True,
)._replace(annotations=(REPLACED_SLICE,))

CLUSTER_QUEUE: Final = _kueue_kind(
    "ClusterQueue",
    "clusterqueues",
    fields(
        spec={
            **_QUOTAS,
            **fields(
                "queueingStrategy stopPolicy",
                "cohort cohortName admissionChecks",
                admissionChecksStrategy=fields(admissionChecks=fields("", "name onFlavors")),
                admissionScope=fields("admissionMode"),
                flavorFungibility=fields("preference whenCanBorrow whenCanPreempt"),
                namespaceSelector=FieldContent.SELECTOR,
                preemption=fields(
                    "reclaimWithinCohort withinClusterQueue",
                    borrowWithinCohort=fields("policy maxPriorityThreshold"),
                ),
            ),
        },
        status=fields(conditions=CONDITIONS, effectiveQuotas=fields(), fairSharing=fields()),
    ),
    Traits(
        shares_out=True,
        tested=(
            "spec.cohort",
            "spec.cohortName",
            "spec.fairSharing",
            "spec.flavorFungibility",
            "spec.namespaceSelector",
            "spec.preemption",
            "spec.queueingStrategy",
            "spec.resourceGroups",
            "spec.stopPolicy",
        ),
    ),
)

LOCAL_QUEUE: Final = _kueue_kind(
    "LocalQueue",
    "localqueues",
    fields(spec=fields("stopPolicy", "clusterQueue")),
    Traits(shares_out=True, immutable=("spec.clusterQueue",), tested=("spec",)),
    namespaced=True,
)

COHORT: Final = _kueue_kind(
    "Cohort",
    "cohorts",
    fields(
        spec={**_QUOTAS, "parentName": FieldContent.NAME},
        status=fields(effectiveQuotas=fields(), fairSharing=fields()),
    ),
    Traits(shares_out=True, tested=("spec",)),
)

RESOURCE_FLAVOR: Final = _kueue_kind(
    "ResourceFlavor",
    "resourceflavors",
    fields(
        spec=fields(
            "",
            "topologyName",
            nodeLabels=FieldContent.LABELS,
            nodeTaints=fields("effect", "key value"),
            tolerations=fields("operator effect", "key value"),
        )
    ),
    Traits(shares_out=True, frozen_by="topologyName", tested=("spec",)),
)

WORKLOAD_PRIORITY_CLASS: Final = _kueue_kind(
    "WorkloadPriorityClass", "workloadpriorityclasses", fields("value"), Traits(tested=("value",))
)

ADMISSION_CHECK: Final = _kueue_kind(
    "AdmissionCheck",
    "admissionchecks",
    fields(spec=fields("", "controllerName"), status=fields(conditions=CONDITIONS)),
)
MULTI_KUEUE: Final = f"{KUEUE_GROUP}/multikueue"
PROVISIONING: Final = f"{KUEUE_GROUP}/provisioning-request"
"""The `controllerName` of Kueue's own checks. They find another cluster for a job, or new nodes."""

TOPOLOGY: Final = _kueue_kind(
    "Topology", "topologies", fields(spec=fields(levels=fields("", "nodeLabel"))), Traits(tested=("spec",))
)

KUEUE_KINDS: Final = (
    RESOURCE_FLAVOR,
    TOPOLOGY,
    ADMISSION_CHECK,
    WORKLOAD_PRIORITY_CLASS,
    COHORT,
    CLUSTER_QUEUE,
    LOCAL_QUEUE,
    KUEUE_WORKLOAD,
)
