"""One rack: an annotation of its Pods keeps a gang in one domain of a node label."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.state.objects import Group, Pod


def with_rack(group: Group, pending: Sequence[Pod], *, is_observed: bool) -> tuple[Group, str | None]:
    """`group` with the topology that its `pending` Pods require, and the label of the one that they prefer.

    The group of an observed cluster has what is required already, unless Kueue has chosen the domain.
    """
    racks = [pod.rack for pod in pending if pod.rack is not None]
    if group.topology_key is not None or not racks:
        return group, None
    rack = max(racks, key=lambda each: each.is_required)
    if not rack.is_required:
        return group, rack.key
    return (group if is_observed else replace(group, topology_key=rack.key)), None
