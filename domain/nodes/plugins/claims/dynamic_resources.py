"""DynamicResources: a node must have the devices which the ResourceClaims of a Pod ask for.

No refusal is resolvable, since Kubernetes evicts no Pod for its devices.
Source: kube-scheduler 1.37, DynamicResources.
"""

from collections import ChainMap
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Self

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.devices.allocations import Allocation, dump_allocation
from ganger.domain.devices.allocator import (
    TIMED_OUT,
    AllocationError,
    DeviceSearch,
    Unallocatable,
    attributes_read_by,
    find_why_unallocatable,
    node_equivalence_key,
)
from ganger.domain.devices.device_objects import DeviceObjects, DeviceUsage
from ganger.domain.devices.picks import build_claim_allocation
from ganger.domain.devices.pools import AttributeNames
from ganger.domain.devices.resource_claims import ClaimConsumer, ClaimedDevices, ResourceClaimFacts
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD, POD_GROUP, Kind
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_columns import Points
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    FITS,
    Claimant,
    ClaimCluster,
    ClaimCycle,
    ContainerRequest,
    NodeResult,
    PodRefused,
    ReserveResult,
)
from ganger.domain.nodes.plugins.claims.claim_plugin import ClaimPlugin, ClaimScore
from ganger.domain.nodes.plugins.claims.extended_resources import (
    devices_to_claim,
    existing_extended_claims,
    extended_claim_manifest,
    find_or_make_claim,
)

CANNOT_ALLOCATE = "cannot allocate all claims"
NOT_AVAILABLE = "resourceclaim not available on the node"
INVALID_POOLS = "invalid resource pools were encountered"

BINDING_CONDITIONS_UNSUPPORTED = "ganger does not allocate devices with binding conditions"
EXTENDED_UNSUPPORTED = "ganger does not allocate extended resources from a DeviceClass"
"""The two reasons that only ganger gives, and only in a real cluster."""

MAX_CONSUMERS = 256
MAX_ALTERNATIVES = 8
MAX_STEPS_OF_CYCLE = 2_000_000
"""For the searches on all nodes together. Without it, one claim could delay all other decisions for hours."""


class UsedClaim(NamedTuple):
    """A ResourceClaim, with the Pod or PodGroup for which it is to be reserved."""

    facts: ResourceClaimFacts
    kind: Kind
    user: Claimant

    @property
    def is_reserved_for_user(self) -> bool:
        return any(consumer.uid == self.user.uid for consumer in self.facts.reserved_for)

    @property
    def reserved_for_entry(self) -> ClaimConsumer:
        name = self.user.key.partition("/")[2]
        return ClaimConsumer(
            api_group=self.kind.group, resource=self.kind.plural, name=name, uid=self.user.uid
        )


def resource_claims_of_pod(pod: Claimant, claims: Mapping[str, ResourceClaimFacts]) -> list[UsedClaim]:
    """Return the Pod's distinct ResourceClaims in spec order. Raises PodRefused if one is unusable."""
    by_key: dict[str, UsedClaim] = {}
    names = pod.claim_names_by_entry()
    for entry in pod.entries:
        kind, user = (POD_GROUP, pod.group) if pod.group and entry in pod.group.entries else (POD, pod)
        if entry.name not in names:
            raise PodRefused(f'pod "{pod.key}": ResourceClaim not created yet')
        if (name := names[entry.name]) is None:
            continue
        key = f"{pod.key.partition('/')[0]}/{name}"
        claim = claims.get(key)
        if claim is None:
            raise PodRefused(f'could not find ResourceClaim "{key}"')
        if claim.deleting:
            raise PodRefused(f'resourceclaim "{name}" is being deleted')
        if not entry.claim and (claim.owner is None or claim.owner.uid not in (pod.uid, user.uid)):
            raise PodRefused(f"ResourceClaim {key} was not created for pod {pod.key} (pod is not owner)")
        if claim.owner is not None and claim.owner.uid == pod.uid:  # as without DRAWorkloadResourceClaims
            kind, user = POD, pod
        by_key.setdefault(key, UsedClaim(claim, kind, user))
    return list(by_key.values())


_Specs = tuple[ClaimedDevices, ...]


class DeviceDemand(NamedTuple):
    """The claims of a Pod, without their names and consumers."""

    unallocated: _Specs
    allocated: tuple[ResourceClaimFacts, ...]
    extended: tuple[ContainerRequest, ...]
    needs_api_writes: bool = False


@dataclass
class _SearchCache:
    """Cached device search results for equivalent nodes, shared by all copies of a scheduling cycle."""

    answers: dict[Hashable, tuple[AttributeNames, dict[Hashable, NodeResult]]] = field(default_factory=dict)
    steps: int = 0


class DeviceCycle(ClaimCycle[DeviceDemand]):
    """The ResourceClaims and devices in use, including those of Pods placed in this scheduling cycle."""

    def __init__(self, objects: DeviceObjects) -> None:
        self._objects = objects
        self._usage = DeviceUsage(objects.usage)
        self._changed: dict[str, ResourceClaimFacts] = {}
        self._undo: list[list[ResourceClaimFacts]] = []
        """For each `reserve`, the claims of the Pod as they were before."""
        self._searches = _SearchCache()
        self.claims = ChainMap(self._changed, objects.claims)

    def copy(self) -> Self:
        copied = type(self)(self._objects)
        copied._usage = self._usage.copy()
        copied._changed.update(self._changed)
        copied._undo = list(self._undo)
        copied._searches = self._searches
        return copied

    def pre_filter(self, pod: Claimant) -> DeviceDemand | None:
        """Return what the Pod needs of a node's devices; None if nothing. Raises PodRefused."""
        unallocated, allocated = [], []
        for used in resource_claims_of_pod(pod, self.claims):
            claim = used.facts
            # kube-scheduler learns of this limit only from the API server, with a part of the gang bound.
            if len(claim.reserved_for) >= MAX_CONSUMERS and not used.is_reserved_for_user:
                raise PodRefused(f"resourceclaim {claim.key} cannot have more than {MAX_CONSUMERS} consumers")
            if claim.allocation is None:
                self._check_classes_exist(claim.spec)
                unallocated.append(claim.spec)
            else:
                # Without its name and consumers, so that Pods with like claims have equal demands.
                allocated.append(replace(claim, key="", reserved_for=(), owner=None))
        if not unallocated and not allocated and not pod.extended:
            return None
        return DeviceDemand(tuple(unallocated), tuple(allocated), pod.extended, pod.needs_api_writes)

    def _check_classes_exist(self, spec: ClaimedDevices) -> None:
        for request in (one for alternatives in spec.requests for one in alternatives):
            if request.device_class not in self._objects.classes:
                raise PodRefused(
                    f"request {request.name}: device class {request.device_class} does not exist"
                )

    def filter(self, demand: DeviceDemand, node: NodeFacts) -> NodeResult:
        specs = demand.unallocated
        if demand.extended and (extended := devices_to_claim(demand.extended, node, self._objects)):
            if demand.needs_api_writes:
                return NodeResult((EXTENDED_UNSUPPORTED,))
            specs += (extended,)
        answer = self._search_devices_cached(specs, node, demand.needs_api_writes) if specs else FITS
        if answer.reasons or answer.error or not demand.allocated:
            return answer
        if not all(claim.is_available_on(node) for claim in demand.allocated):
            return NodeResult((NOT_AVAILABLE,))
        devices = (one for claim in demand.allocated for one in claim.devices)
        if demand.needs_api_writes and any(one.binding_conditions for one in devices):
            return NodeResult((BINDING_CONDITIONS_UNSUPPORTED,))
        scores = (
            _first_available_score(claim.spec, {one.request for one in claim.devices})
            for claim in demand.allocated
        )
        return NodeResult(score=answer.score + sum(scores))

    def _search_devices_cached(self, specs: _Specs, node: NodeFacts, needs_api_writes: bool) -> NodeResult:
        """Search a node for devices that satisfy the claims, reusing the result of an equivalent node.

        So a cached error may name another node; `describe_filter_error` corrects that.
        """
        if (search := (specs, needs_api_writes)) not in self._searches.answers:
            self._searches.answers[search] = attributes_read_by(specs, self._objects), {}
        read, answers = self._searches.answers[search]
        key = node_equivalence_key(node, read, self._objects, self._usage)
        if key not in answers:
            answers[key] = self._search_devices(specs, node, needs_api_writes)
        return answers[key]

    def _search_devices(self, specs: _Specs, node: NodeFacts, needs_api_writes: bool) -> NodeResult:
        if self._searches.steps > MAX_STEPS_OF_CYCLE:
            return NodeResult(error=TIMED_OUT)
        claims = [ResourceClaimFacts(key=str(number), spec=spec) for number, spec in enumerate(specs)]
        search = DeviceSearch(self._objects, self._usage, claims, node)
        try:
            picks = search.run()
        except AllocationError as error:
            return NodeResult(error=str(error))
        finally:
            self._searches.steps += search.steps
        if picks is None:
            return NodeResult((INVALID_POOLS if search.invalid_pools else CANNOT_ALLOCATE,))
        if needs_api_writes and any(pick.device.manifest.get("bindingConditions") for pick in picks):
            return NodeResult((BINDING_CONDITIONS_UNSUPPORTED,))
        score = 0
        for claim in claims:
            score += _first_available_score(
                claim.spec, {pick.request.name for pick in picks if pick.claim is claim}
            )
        return NodeResult(score=score)

    def describe_filter_error(self, pod: Claimant, node: NodeFacts, error: str) -> str:
        try:
            DeviceSearch(
                self._objects, self._usage, _unallocated_claims(self._claims_needed_on(pod, node)), node
            ).run()
        except AllocationError as named:
            return str(named)
        return f"node {node.name}: {error}"

    def explain_unallocatable(self, pod: Claimant, node: NodeFacts) -> Unallocatable | None:
        """Return why the Pod's claims cannot be allocated on `node`; None if they can."""
        return find_why_unallocatable(
            self._objects, self._usage, _unallocated_claims(self._claims_needed_on(pod, node)), node
        )

    def _claims_needed_on(self, pod: Claimant, node: NodeFacts) -> list[UsedClaim]:
        """Return the Pod's ResourceClaims, plus one for extended resources that `node` serves by DRA."""
        used = resource_claims_of_pod(pod, self.claims)
        if extended := devices_to_claim(pod.extended, node, self._objects):
            used.append(UsedClaim(find_or_make_claim(pod, extended, self.claims), POD, pod))
        return used

    def reserve(self, pod: Claimant, node: NodeFacts) -> ReserveResult:
        used = self._claims_needed_on(pod, node)
        picks = DeviceSearch(self._objects, self._usage, _unallocated_claims(used), node).run()
        assert picks is not None, f"Filter has not allowed {node.name} for {pod.key}"
        self._undo.append([one.facts for one in used])
        events: list[ev.ClaimPayload] = []
        for one in used:
            events += self._allocate_and_reserve(
                one, one.facts.allocation or build_claim_allocation(one.facts.key, picks, node.name)
            )
        return ReserveResult(
            events=tuple(events),
            local=all(
                self._objects.pools.get(pick.device.id.pool_id).is_local_to(node.name) for pick in picks
            ),
            waits=any(self.claims[one.facts.key].pending_binding_condition for one in used),
        )

    def _allocate_and_reserve(self, used: UsedClaim, allocation: Allocation) -> list[ev.ClaimPayload]:
        claim, user = used.facts, used.user
        events: list[ev.ClaimPayload] = []
        if claim.key not in self._objects.claims:
            events.append(
                ev.ResourceClaimAdded(
                    key=claim.key, object=_to_raw_json(extended_claim_manifest(user, claim))
                )
            )
        if claim.allocation is None:
            self._usage.add(claim.key, allocation)
            events.append(
                ev.DevicesAllocated(claim=claim.key, allocation=_to_raw_json(dump_allocation(allocation)))
            )
        if not used.is_reserved_for_user:
            claim = replace(claim, reserved_for=(*claim.reserved_for, used.reserved_for_entry))
            events.append(
                ev.ClaimReserved(claim=claim.key, consumer=f"{used.kind.name}/{user.key}", uid=user.uid)
            )
        self._changed[claim.key] = replace(claim, allocation=allocation)
        return events

    def unreserve(self, pod: Claimant, node: NodeFacts) -> None:
        for before in self._undo.pop():
            allocation = self._changed[before.key].allocation
            if before.allocation is None and allocation is not None:
                self._usage.remove(before.key, allocation)
            self._changed[before.key] = before

    def post_filter(self, pod: Claimant, refused: Iterable[NodeFacts]) -> ev.DevicesDeallocated | None:
        """Deallocate the first claim that no other Pod uses, and whose devices bar `pod` from a node.

        Gang members placed earlier in this cycle do not count as users, since the whole gang has failed.
        """
        unused = [
            claim
            for claim, _, _ in resource_claims_of_pod(pod, self._objects.claims)
            if claim.allocation is not None and all(one.uid == pod.uid for one in claim.reserved_for)
        ]
        if not unused or (demand := self.pre_filter(pod)) is None:
            return None
        nodes = [node for node in refused if NOT_AVAILABLE in self.filter(demand, node).reasons]
        hindering = (claim for claim in unused if not all(map(claim.is_available_on, nodes)))
        return next((ev.DevicesDeallocated(claim=claim.key) for claim in hindering), None)


class DynamicResources(ClaimPlugin[DeviceDemand]):
    name = "DynamicResources"
    cause = "resourceClaims"
    timeout = "device binding timeout"

    def pre_enqueue(self, pod: Claimant, cluster: ClaimCluster) -> str | None:
        try:
            resource_claims_of_pod(pod, cluster.devices.claims)
        except PodRefused as refusal:
            return str(refusal)
        return None

    def begin_cycle(self, cluster: ClaimCluster) -> DeviceCycle:
        return DeviceCycle(cluster.devices)

    def describe_prebind_wait(self, pod: Claimant, node: NodeFacts, cluster: ClaimCluster) -> str | None:
        """Describe the first binding condition of the Pod's devices that is not yet True, if any."""
        claims = [used.facts for used in resource_claims_of_pod(pod, cluster.devices.claims)]
        claims += (one for one in existing_extended_claims(pod, cluster.devices.claims) if one.reserved_for)
        for claim in claims:
            if claim.allocation is None or not claim.is_available_on(node):
                raise PodRefused(f"claim {claim.key} failed to bind")
        pending = filter(None, (claim.pending_binding_condition for claim in claims))
        return next((f"the binding condition {name} of device {device}" for device, name in pending), None)


class FirstAvailableScore(ClaimScore):
    """Prefers nodes that can serve the earlier alternatives of a `firstAvailable` device request."""

    name = "DynamicResources"
    weight = "dynamic_resources"

    def points(self, raw: Points) -> Points:
        return raw * 100 // int(raw.max(initial=1))


def _first_available_score(spec: ClaimedDevices, served: set[str]) -> int:
    return sum(
        MAX_ALTERNATIVES - number
        for alternatives in spec.requests
        for number, request in enumerate(alternatives)
        if request.is_alternative and request.name in served
    )


def _unallocated_claims(used: Sequence[UsedClaim]) -> list[ResourceClaimFacts]:
    return [one.facts for one in used if one.facts.allocation is None]


def _to_raw_json(manifest: object) -> msgspec.Raw:
    return msgspec.Raw(canonical_json(manifest))
