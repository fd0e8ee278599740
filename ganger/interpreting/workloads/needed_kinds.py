"""The kinds that an answer needs: ganger's own, the gangs of other systems, and those only read."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.kinds import (
    CLAIM_KINDS,
    EVENT,
    KINDS,
    NAMESPACE,
    NODE,
    POD,
    POD_DISRUPTION_BUDGET,
    POD_GROUP,
    PRIORITY_CLASS,
    SCHEDULING,
    VOLUME_KINDS,
    Kind,
)
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS, adapter_for_kind
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.read_kinds.autoscaler_status import AUTOSCALER_STATUS
from ganger.interpreting.workloads.read_kinds.policies import ADMISSION_POLICIES
from ganger.interpreting.workloads.read_kinds.published_policy import LEASE
from ganger.interpreting.workloads.registry import READ_KINDS

_ONLY_READ: Final = tuple(each.kind for each in READ_KINDS)
_OF_KUBERNETES: Final = ("", "admissionregistration.k8s.io", "apps", "batch", "node.k8s.io")
_ONLY_RECORDED: Final = frozenset(each.kind.resource for each in ADMISSION_POLICIES)

BUILT_IN: Final = tuple(
    kind for kind in _ONLY_READ if kind.group in _OF_KUBERNETES and kind.resource not in _ONLY_RECORDED
)
"""The declared kinds that every cluster serves."""

ALWAYS_SERVED_KINDS: Final = (
    NODE,
    NAMESPACE,
    PRIORITY_CLASS,
    POD_DISRUPTION_BUDGET,
    *VOLUME_KINDS,
    *BUILT_IN,
    POD,
    EVENT,
)
"""The needed kinds that every cluster serves. Groups and devices depend on its version and its add-ons."""

GROUPS: Final = frozenset(kind.group for kind in (*KINDS, *_ONLY_READ)) | {
    group for adapter in ADAPTERS for group, _ in adapter.kinds
}
"""The API groups that needed kinds are in."""

CLAIM_RESOURCES: Final = frozenset(kind.resource for kind in CLAIM_KINDS)

_READ: Final = {(kind.group, kind.name): kind.versions for kind in (*KINDS, *_ONLY_READ)}

SCHEDULING_KINDS_BY_NAME: Final = {(kind.group, kind.name): kind for kind in KINDS}
"""The kinds that scheduling reads, by API group and name."""
DECLARED: Final = {
    (each.kind.group, each.kind.name): each for each in (*READ_KINDS, LEASE, AUTOSCALER_STATUS)
}
"""The kinds that are only read, by API group and name."""
EVENTS: Final = frozenset({("", "Event"), ("events.k8s.io", "Event")})


def is_needed_kind(api_group: str, kind: str) -> bool:
    """Whether objects of this kind can matter to the start of a job. ConfigMaps are read only by name."""
    name = api_group, kind
    if DECLARED.get(name) is AUTOSCALER_STATUS:
        return False
    return (
        name in SCHEDULING_KINDS_BY_NAME
        or name in EVENTS
        or name in DECLARED
        or adapter_for_kind(*name) is not None
    )


def is_read_only_kind(api_group: str, kind: str) -> bool:
    """Whether a kind plays no part in placing Pods: it is no scheduling kind, no gang and no Event."""
    name = api_group, kind
    return name not in SCHEDULING_KINDS_BY_NAME and name not in EVENTS and adapter_for_kind(*name) is None


def optional_resources(needed: Sequence[Kind]) -> frozenset[str]:
    """Return the API resources that ganger can do without when it works out where Pods fit.

    Events are required if the cluster has another gang system, which reports in them why a gang waits.
    """
    has_gangs = any(adapter_for_kind(kind.group, kind.name) for kind in needed)
    optional = frozenset(kind.resource for kind in needed if is_read_only_kind(kind.group, kind.name))
    return optional if has_gangs else optional | {EVENT.resource}


def listed_kind_name(api_group: str, kind: str) -> str | None:
    """Return the name under which the log records that a kind was listed; None if it need not."""
    own = SCHEDULING_KINDS_BY_NAME.get((api_group, kind))
    if (api_group, kind) in EVENTS or own is NODE or own in CLAIM_KINDS or api_group == SCHEDULING:
        return kind
    return f"{kind}.{api_group}".removesuffix(".") if own is None else None


@bounded_cache(256, key_bytes=256)
def kind_read_order(api_group: str, kind: str) -> int:
    """Return a kind's sort key for objects read at the same time: groups before Pods, Events last."""
    if (api_group, kind) in EVENTS:
        return len(KINDS) + 2
    if is_read_only_kind(api_group, kind):
        return len(KINDS)
    scheduling_kind = SCHEDULING_KINDS_BY_NAME.get((api_group, kind))
    return (
        len(KINDS) + 1
        if scheduling_kind is POD
        else KINDS.index(scheduling_kind)
        if scheduling_kind is not None
        else KINDS.index(POD_GROUP)
    )


def needed_api_groups(declarations: Iterable[JobKind]) -> frozenset[str]:
    return GROUPS | {each.declared_kind.group for each in declarations}


def needed_kinds(served: Iterable[Kind], declarations: Iterable[JobKind] = ()) -> list[Kind]:
    """Return the kinds that the API server serves and ganger needs, in the order of reading them.

    Pods come after the objects that they refer to. Each kind has its preferred API version first.
    """
    own = {(each.declared_kind.group, each.spec.kind): each.spec.versions for each in declarations}
    needed = [
        _with_preferred_versions(own.get(name) or _READ.get(name, ()), kind)
        for kind in served
        if is_needed_kind(*(name := (kind.group, kind.name))) or (name in own and kind.namespaced)
    ]
    return sorted(needed, key=lambda kind: kind_read_order(kind.group, kind.name))


def kinds_needed_for_moment(served: Iterable[Kind], declarations: Iterable[JobKind] = ()) -> list[Kind]:
    """Return the `needed_kinds` of a dump or a live question, which see no changes."""
    return [kind for kind in needed_kinds(served, declarations) if kind.resource not in _ONLY_RECORDED]


def _with_preferred_versions(versions: Sequence[str], kind: Kind) -> Kind:
    """Return the kind with its served API versions reordered, so that the given `versions` come first."""
    ours = [version for version in versions if version in kind.versions]
    return replace(kind, versions=tuple(dict.fromkeys([*ours, *kind.versions])))
