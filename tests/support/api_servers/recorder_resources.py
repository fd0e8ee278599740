"""All that a recorder may ask an API server for, besides discovery."""

from typing import Final

from ganger.domain.kube.kinds import EVENT, KINDS
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.registry import READ_KINDS

RESOURCES: Final = tuple(
    sorted(
        {(kind.group, kind.plural) for kind in (*KINDS, EVENT, *(each.kind for each in READ_KINDS))}
        | {(group, f"{kind.lower()}s") for adapter in ADAPTERS for group, kind in adapter.kinds}
    )
)
"""API group and plural of each resource, as in the rules of a ClusterRole."""
