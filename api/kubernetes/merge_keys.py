"""The lists that a strategic merge patch merges, by kind, and their merge keys.

All other lists are replaced as a whole, such as tolerations, taints and templates of groups.
Source: the struct tags patchStrategy and patchMergeKey of k8s.io/api, Kubernetes 1.37.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    CSI_NODE,
    DEVICE_TAINT_RULE,
    NAMESPACE,
    NODE,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_DISRUPTION_BUDGET,
    POD_GROUP,
    RESOURCE_CLAIM,
    Kind,
)


@dataclass(frozen=True)
class MergeRule:
    """How a patch changes one field, and the fields `within` it.

    `key`: the field is a list of objects, which are identified by this field of theirs. `is_set`: it is a
    list of scalars, to which a patch adds. `replaced`: it is an object that a patch replaces as a whole.
    """

    key: str | None = None
    is_set: bool = False
    replaced: bool = False
    within: "Rules" = field(default_factory=dict)


Rules: TypeAlias = Mapping[str, MergeRule]
"""Rules by the names of fields; other fields have no rule."""

_SET: Final = MergeRule(is_set=True)
_METADATA: Final = MergeRule(within={"finalizers": _SET, "ownerReferences": MergeRule("uid")})
_CONDITIONS: Final = MergeRule("type")
_CONTAINERS: Final = MergeRule(
    "name",
    within={
        "env": MergeRule("name"),
        "ports": MergeRule("containerPort"),
        "volumeDevices": MergeRule("devicePath"),
        "volumeMounts": MergeRule("mountPath"),
    },
)

_KINDS: Final[Mapping[Kind, Rules]] = {
    POD: {
        "spec": MergeRule(
            within={
                "containers": _CONTAINERS,
                "ephemeralContainers": _CONTAINERS,
                "evictionResponders": MergeRule("name"),
                "hostAliases": MergeRule("ip"),
                "imagePullSecrets": MergeRule("name"),
                "initContainers": _CONTAINERS,
                "resourceClaims": MergeRule("name"),
                "schedulingGates": MergeRule("name"),
                "topologySpreadConstraints": MergeRule("topologyKey"),
                "volumes": MergeRule("name"),
            }
        ),
        "status": MergeRule(
            within={
                "conditions": _CONDITIONS,
                "hostIPs": MergeRule("ip"),
                "podIPs": MergeRule("ip"),
                "resourceClaimStatuses": MergeRule("name"),
            }
        ),
    },
    NODE: {
        "spec": MergeRule(within={"podCIDRs": _SET}),
        "status": MergeRule(within={"addresses": MergeRule("type"), "conditions": _CONDITIONS}),
    },
    NAMESPACE: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    POD_GROUP: {
        "spec": MergeRule(within={"resourceClaims": MergeRule("name")}),
        "status": MergeRule(within={"conditions": _CONDITIONS, "resourceClaimStatuses": MergeRule("name")}),
    },
    COMPOSITE_POD_GROUP: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    PERSISTENT_VOLUME_CLAIM: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    CSI_NODE: {"spec": MergeRule(within={"drivers": MergeRule("name")})},
    RESOURCE_CLAIM: {"status": MergeRule(within={"reservedFor": MergeRule("uid")})},
    DEVICE_TAINT_RULE: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    POD_DISRUPTION_BUDGET: {
        "spec": MergeRule(within={"selector": MergeRule(replaced=True)}),
        "status": MergeRule(within={"conditions": _CONDITIONS}),
    },
}


def rules_of(kind: Kind) -> Rules:
    """The rules of objects of `kind`."""
    return {"metadata": _METADATA, **_KINDS.get(kind, {})}
