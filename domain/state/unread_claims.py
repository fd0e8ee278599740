"""The kinds that must be read to evaluate the volumes and devices of a Pod in an observed cluster.

A dump does not say what it leaves out. So an object that the State lacks may well exist. Then the cycle
leaves out the volumes or the devices of the Pod. A refusal is still true, but a fit proves nothing.
Only the list of an API server is known to be complete. A Pod that ganger itself would bind is rejected.
"""

from collections.abc import Iterator

from ganger.domain.kube.kinds import (
    DEVICE_CLASS,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    RESOURCE_CLAIM,
    RESOURCE_CLAIM_TEMPLATE,
    RESOURCE_SLICE,
    STORAGE_CLASS,
    Kind,
)
from ganger.domain.kube.messages import unread_claims_text
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, PluginText
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import VolumeClaimFacts
lazy from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources
lazy from ganger.domain.nodes.plugins.claims.volume_binding import VolumeBinding


def claims_that_can_be_evaluated(state: State, pod: Pod) -> Claimant:
    """Return a Pod's volume and device claims, omitting those that depend on objects not yet read.

    A bound Pod gets all its claims.
    """
    claimant = state.claimant_of(pod)
    if state.observed is None or (pod.node is not None and pod.assumed is None):
        return claimant
    if pod.spec.scheduler in state.schedules:
        claimant = claimant._replace(needs_api_writes=True, refusal=_unread_kind_refusal(state, pod))
    if any(unread_volume_kinds(state, pod)):
        claimant = claimant._replace(volumes=None)
    if any(unread_device_kinds(state, pod)):
        claimant = claimant._replace(entries=(), generated=(), extended=(), group=None)
    return claimant


def _unread_kind_refusal(state: State, pod: Pod) -> PluginText | None:
    """Return the refusal of a Pod whose volumes or devices ganger cannot choose from what it has read."""
    if kind := next(unread_volume_kinds(state, pod), None):
        return PluginText(VolumeBinding.name, unread_claims_text(kind.resource))
    kind = next(unread_device_kinds(state, pod), None)
    if kind is None and pod.spec.entries and not _is_listed(state, RESOURCE_CLAIM):
        kind = RESOURCE_CLAIM  # the claims of any namespace can have taken a device
    return None if kind is None else PluginText(DynamicResources.name, unread_claims_text(kind.resource))


def unread_volume_kinds(state: State, pod: Pod) -> Iterator[Kind]:
    """Yield the object kinds that must still be read to evaluate the Pod's volumes. Kinds may repeat."""
    for key in () if pod.spec.volumes is None else pod.spec.volumes.claim_keys(pod.key):
        if (claim := state.volumes.claims.get(key)) is not None:
            yield from _unread_kinds_for_claim(state, pod, claim)
        elif _may_be_unread(state, pod, PERSISTENT_VOLUME_CLAIM, key):
            yield PERSISTENT_VOLUME_CLAIM
            yield from never_read_kinds(state, PERSISTENT_VOLUME, STORAGE_CLASS)


def _unread_kinds_for_claim(state: State, pod: Pod, claim: VolumeClaimFacts) -> Iterator[Kind]:
    if claim.is_bound:
        if claim.phase != "Lost" and state.volumes.volume_of(claim) is None:
            yield PERSISTENT_VOLUME
    elif (storage_class := state.volumes.class_of(claim)) is None:
        name = claim.request.storage_class
        if name and _may_be_unread(state, pod, STORAGE_CLASS, name):
            yield STORAGE_CLASS
    elif storage_class.waits_for_consumer and not storage_class.has_provisioner:
        yield from never_read_kinds(state, PERSISTENT_VOLUME)


def unread_device_kinds(state: State, pod: Pod) -> Iterator[Kind]:
    """Yield the object kinds that must still be read to evaluate the Pod's devices. Kinds may repeat."""
    claimant = state.claimant_of(pod)
    claim_names = claimant.claim_names_by_entry()
    for entry in claimant.entries:
        if name := claim_names.get(entry.name):
            if _may_be_unread(state, pod, RESOURCE_CLAIM, f"{pod.namespace}/{name}"):
                yield RESOURCE_CLAIM
        elif entry.name not in claim_names and _may_be_unread(
            state, pod, RESOURCE_CLAIM_TEMPLATE, f"{pod.namespace}/{entry.template}"
        ):
            yield from never_read_kinds(state, RESOURCE_CLAIM)
            yield RESOURCE_CLAIM_TEMPLATE
    if claimant.entries or claimant.extended:
        yield from never_read_kinds(state, RESOURCE_SLICE, DEVICE_CLASS)
        if state.devices.not_understood:
            yield RESOURCE_SLICE


def never_read_kinds(state: State, *kinds: Kind) -> list[Kind]:
    """Return the `kinds` that were not listed, and of which the State has never had an object."""
    return [kind for kind in kinds if kind.name not in state.other_objects and not _is_listed(state, kind)]


def _is_listed(state: State, kind: Kind, namespace: str = "") -> bool:
    return (kind.name, "") in state.listed or (kind.name, namespace) in state.listed


def _may_be_unread(state: State, pod: Pod, kind: Kind, key: str) -> bool:
    """Whether an object that the Pod needs is absent from the State, but may exist in the cluster.

    Another object of the same kind and namespace proves that the kind was read, but only if it is older than
    the Pod: a newer one may have been added by a simulation.
    """
    namespace, _, name = key.rpartition("/")
    if _is_listed(state, kind, namespace):
        return False
    if never_read_kinds(state, kind):
        return True
    objects = state.other_objects[kind.name]
    if key in objects:
        return False
    if not objects:
        return False  # the State has had objects of this kind, so it was read, and all of them are gone
    if pod.condition is not None and f'"{name}" not found' in pod.condition.message:
        return False  # the cluster's scheduler does not find it either
    return not any(
        each.created_us < pod.created_us and each.key.rpartition("/")[0] == namespace
        for each in objects.values()
    )
