"""All that a recorder may ask an API server for, besides discovery."""

from typing import Final

from ganger.domain.kube.kinds import KINDS
from ganger.live.foreign.registry import ADAPTERS

RESOURCES: Final = tuple(
    sorted(
        {("", "events")}
        | {(kind.group, kind.plural) for kind in KINDS}
        | {(group, f"{kind.lower()}s") for adapter in ADAPTERS for group, kind in adapter.kinds}
    )
)
"""API group and plural of each resource, as in the rules of a ClusterRole."""
