"""The queues of Volcano and KAI, the queue fields of their PodGroups, and their kinds for topology."""

from typing import Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.traits import OF_JOB, Traits
from ganger.interpreting.workloads.trimming.declaration import FieldContent, ReadKind, fields

_VOLCANO: Final = "scheduling.volcano.sh"
_KAI: Final = "scheduling.run.ai"
KAI_LAST_START: Final = "kai.scheduler/last-start-timestamp"
KAI_LAST_EVICTION: Final = "kai.scheduler/last-eviction-timestamp"

VOLCANO_QUEUE: Final = ReadKind(
    Kind(
        name="Queue",
        group=_VOLCANO,
        versions=("v1beta1",),
        plural="queues",
        namespaced=False,
        traits=Traits(
            shares_out=True,
            compared_status=("state",),
            tested=("spec.capability", "spec.parent", "status.state"),
        ),
    ),
    fields(
        spec=fields(
            "weight",
            "parent",
            capability=FieldContent.AMOUNTS,
            deserved=FieldContent.AMOUNTS,
            guarantee=fields(resource=FieldContent.AMOUNTS),
        ),
        status=fields("state", allocated=FieldContent.AMOUNTS),
    ),
)

VOLCANO_POD_GROUP: Final = ReadKind(
    Kind(name="PodGroup", group=_VOLCANO, versions=("v1beta1",), plural="podgroups", traits=OF_JOB),
    fields(
        spec=fields(
            "minMember",
            "queue",
            minResources=FieldContent.AMOUNTS,
            minTaskMember=FieldContent.NUMBERS_BY_NAME,
            networkTopology=fields("mode highestTierAllowed", "highestTierName"),
        ),
        status=fields("phase"),
    ),
)

HYPER_NODE: Final = ReadKind(
    Kind(
        name="HyperNode",
        group="topology.volcano.sh",
        versions=("v1alpha1",),
        plural="hypernodes",
        namespaced=False,
        traits=Traits(tested=("spec",)),
    ),
    fields(
        spec=fields(
            "tier",
            "tierName",
            members=fields(
                "type",
                selector=fields(
                    exactMatch=fields(names="name"),
                    regexMatch=fields(names="pattern"),
                    labelMatch=FieldContent.SELECTOR,
                ),
            ),
        )
    ),
)

KAI_QUEUE: Final = ReadKind(
    Kind(
        name="Queue",
        group=_KAI,
        versions=("v2",),
        plural="queues",
        namespaced=False,
        traits=Traits(shares_out=True, tested=("spec.parentQueue", "spec.resources")),
    ),
    fields(
        spec=fields(
            "priority preemptMinRuntime reclaimMinRuntime",
            "parentQueue",
            resources=dict.fromkeys(("gpu", "cpu", "memory"), fields("quota limit overQuotaWeight")),
        ),
        status=fields(allocated=FieldContent.AMOUNTS),
    ),
)

KAI_POD_GROUP: Final = ReadKind(
    Kind(name="PodGroup", group=_KAI, versions=("v2alpha2",), plural="podgroups", traits=OF_JOB),
    fields(
        spec=fields(
            "preemptibility preemptionDelay",
            "queue priorityClassName",
            topologyConstraint=fields(names="topology"),
            subGroups=fields(topologyConstraint=fields(names="topology")),
        )
    ),
    annotations=(KAI_LAST_START, KAI_LAST_EVICTION),
)

KAI_TOPOLOGY: Final = ReadKind(
    Kind(
        name="Topology",
        group="kai.scheduler",
        versions=("v1alpha1",),
        plural="topologies",
        namespaced=False,
        traits=Traits(tested=("spec",)),
    ),
    fields(spec=fields(levels=fields(names="nodeLabel alias"))),
)

GANG_QUEUE_KINDS: Final = (
    VOLCANO_QUEUE,
    VOLCANO_POD_GROUP,
    HYPER_NODE,
    KAI_QUEUE,
    KAI_POD_GROUP,
    KAI_TOPOLOGY,
)


# The request by which KAI's scheduler hands a Pod to its binder. It has the name of the Pod.


BIND_REQUEST: Final = ReadKind(
    Kind(
        name="BindRequest",
        group="scheduling.run.ai",
        versions=("v1alpha2",),
        plural="bindrequests",
        traits=OF_JOB,
    ),
    fields(spec=fields(names="selectedNode"), status=fields("phase", reason=FieldContent.TEXT)),
)
