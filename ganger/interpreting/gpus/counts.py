"""The GPUs of the Pods, templates and nodes of a State, whichever scheduler decides.

A Pod on a node counts by that node. Any other counts by the nodes that it could use: as much as it would have
on the one with the largest devices.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping
from fractions import Fraction
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.devices.allocations import AllocatedDevice
from ganger.domain.devices.device_objects import CLASS_RESOURCE_PREFIX
from ganger.domain.devices.pools import DevicePool
from ganger.domain.devices.resource_claims import ClaimedDevices, RequestFacts, ResourceClaimFacts
from ganger.domain.devices.resource_slices import PublishedDevice
from ganger.domain.kube.gpu_names import HAMI_RESOURCES, HAMI_SCHEDULER, is_gpu
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.resources import Amount
from ganger.domain.objects import Pod, SchedulingSpec
from ganger.domain.state.claims.gpu_claims import gpu_device_classes
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import parse_pod_template_spec
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.gpus.cards import (
    ANY_NODE,
    CARD,
    NVIDIA_GPU,
    Cards,
    GpuNeed,
    Gpus,
    Share,
    card_share_of_mig_profile,
    filter_gpu_resources,
    node_cards,
)
from ganger.interpreting.gpus.fractions import (
    MEMORY,
    GpuFraction,
    hami_share_of_card,
    is_kai_reservation_pod,
    parse_gpu_fraction,
    scheduler_allows_fractions,
)
lazy from ganger.domain.devices.picks import cached_selector_result

_MODEL_ATTRIBUTES: Final = ("productName", "model")
_ADDRESS_ATTRIBUTES: Final = ("resource.kubernetes.io/pciBusID", "pciBusID")

_MAX_CACHED: Final = 4096


# What share of a card a device of a DRA driver is.
# Source: the attributes of NVIDIA's driver.


class GpuDevice(NamedTuple):
    """A DRA device that is a GPU or part of one. `parts` has its fraction of each physical card.

    If the fraction is not known (`known` is False), the device counts as one card.
    """

    device: PublishedDevice
    parts: Mapping[Hashable, Gpus]
    model: str
    known: bool

    @property
    def gpus(self) -> Gpus:
        return sum(self.parts.values())

    def allocated_gpus(self, result: AllocatedDevice) -> Gpus:
        """Return the GPUs that an allocation takes of this device; pro rata if the device is shared."""
        capacity = self.device.manifest.get("capacity") or {}
        used = (
            parse_quantity(amount) / whole
            for name, amount in result.consumed_capacity
            if (whole := parse_quantity((capacity.get(name) or {}).get("value") or 0))
        )
        return int(self.gpus * min([Fraction(1), *(part for part in used if part)]))


def to_gpu_device(pool: DevicePool, device: PublishedDevice) -> GpuDevice:
    """Determine which physical cards a DRA device is on, and its fraction of each.

    A card is identified by its counter set, or else by its PCI address. A partition's fraction is the
    smallest that it consumes of any counter, since even a small partition uses up some counters, such as a
    memory slice.
    """
    model, profile = (
        _first_attribute_value(device, _MODEL_ATTRIBUTES),
        _first_attribute_value(device, ("profile",)),
    )
    used: dict[Hashable, Gpus] = {}
    for counter, amount in device.counters:
        if amount and (whole := pool.counters.get(counter)):
            card = pool.id, counter[0]
            used[card] = min(used.get(card, CARD), int(CARD * amount / whole))
    parts = used or {_first_attribute_value(device, _ADDRESS_ATTRIBUTES) or device.id: CARD}
    if (share := card_share_of_mig_profile(profile, model)) is not None:
        return GpuDevice(device, {next(iter(parts)): share.to_gpus(1)}, model, share.known)
    return GpuDevice(device, parts, model, bool(used) or _first_attribute_value(device, ("type",)) != "mig")


def count_device_gpus(devices: Iterable[GpuDevice]) -> Gpus:
    """Count the GPUs behind one node's DRA devices. A card offered as several devices counts once."""
    by_card: Counter[Hashable] = Counter()
    for each in devices:
        by_card.update(each.parts)
    return sum(min(gpus, CARD) for gpus in by_card.values())


def _first_attribute_value(device: PublishedDevice, names: Iterable[str]) -> str:
    return next((str(found) for found in map(device.attribute, names) if found is not None), "")


class PodGpus(msgspec.Struct, frozen=True, gc=False, array_like=True, omit_defaults=True):
    """A Pod's GPUs: exclusive ones (`own`), and ones from claims shared with other Pods (`shared`).

    `model` is empty if the Pod has no node. `unknown` names the resources whose fraction of a card is a
    guess.
    """

    own: Gpus = 0
    need: GpuNeed | None = None
    model: str = ""
    shared: tuple[tuple[str, Gpus], ...] = ()
    unknown: tuple[str, ...] = ()


NO_GPUS: Final = PodGpus()


def total_gpus(pods: Iterable[tuple[int, PodGpus]]) -> Gpus:
    """Sum the GPUs of Pods, given as pairs of a count and one Pod's GPUs. A shared claim counts once."""
    own, shared = 0, dict[str, Gpus]()
    for count, each in pods:
        own += count * each.own
        shared.update(each.shared if count else ())
    return own + sum(shared.values())


class GpuCounts:
    """Counts the GPUs of nodes and Pods, with a cache per node. Call `invalidate` when nodes change."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._cards: dict[str, Cards] = {}
        self._devices: dict[str, list[GpuDevice]] = {}
        self._divided: set[str] = set()
        self._unchecked: set[str] | None = None
        self._plain: dict[Hashable, PodGpus] = {}
        self._requested: dict[tuple[RequestFacts, str | None], Gpus] = {}

    def invalidate(self, nodes: Iterable[str]) -> None:
        """Drop these nodes' cached counts. Call it if nodes, devices, classes or `gpuResources` change."""
        for node in nodes:
            self._cards.pop(node, None)
            self._devices.pop(node, None)
            if self._unchecked is not None:
                self._unchecked.add(node)
        self._plain, self._requested = {}, {}

    def of_node(self, node: str) -> Cards:
        """Return a node's GPUs. Cards offered by both a device plugin and a DRA driver count once."""
        if (cards := self._cards.get(node)) is not None:
            return cards
        if node not in self._state.node_records:
            return ANY_NODE
        facts = self._state.nodes.facts(node)
        cards = node_cards(facts.labels, facts.allocatable, self._state.gpu_resources)
        if devices := self._gpu_devices_on(node):
            unknown = {each.device.id.driver: Share(known=False) for each in devices if not each.known}
            cards = replace(
                cards,
                total=max(cards.total, count_device_gpus(devices)),
                model=cards.model or devices[0].model,
                offers=tuple(
                    sorted((dict(self._device_counts_by_class(devices)) | dict(cards.offers)).items())
                ),
                shares=tuple(sorted((unknown | dict(cards.shares)).items())),
            )
        self._cards[node] = cards
        return cards

    def of_pod(self, pod: Pod, fraction: GpuFraction | None = None) -> PodGpus:
        """Return the GPUs that a Pod requests or has been allocated.

        `fraction` is the partial GPU that its KAI annotations ask for. It is ignored for kube-scheduler's
        Pods.
        """
        spec = pod.spec
        if not (spec.extended or spec.entries or fraction) or is_kai_reservation_pod(pod):
            return NO_GPUS
        gpus = self._gpus_without_claims(spec, pod.node, fraction, is_admitted=not spec.gates)
        if not spec.entries:
            return gpus
        claimant = self._state.claimant_of(pod)
        of_group = () if claimant.group is None else claimant.group.entries
        shared_by = {entry.name: pod.group or "" for entry in spec.entries if entry in of_group}
        return self._add_claim_gpus(
            gpus, spec, pod.namespace, pod.node, claimant.claim_names_by_entry(), shared_by
        )

    def of_template(self, namespace: str, template: Mapping[str, Any]) -> PodGpus:
        """Return the GPUs of one Pod of `template`. Limits without requests count as requests."""
        spec = parse_pod_template_spec(
            msgspec.json.encode(with_pod_defaults(template.get("spec") or {}, (), None))
        )
        annotations = (template.get("metadata") or {}).get("annotations")
        return self.of_spec(namespace, spec, parse_gpu_fraction(annotations))

    def of_spec(self, namespace: str, spec: SchedulingSpec, fraction: GpuFraction | None = None) -> PodGpus:
        """Return the GPUs that one not yet created Pod with this parsed spec would request."""
        found = self._gpus_without_claims(spec, None, fraction, is_admitted=False)
        if not spec.entries:
            return found
        names = {entry.name: entry.claim for entry in spec.entries if entry.claim}
        return self._add_claim_gpus(found, spec, namespace, None, names, {})

    def of_summed_requests(self, amounts: Mapping[str, Amount]) -> PodGpus:
        """Return the GPUs in the summed requests of several Pods, as in a PodGroup of Volcano."""
        requests = filter_gpu_resources(amounts.items(), self._state.gpu_resources)
        need = GpuNeed(tuple((name, 1) for name, _ in requests if is_gpu(name, self._state.gpu_resources)))
        return self._max_gpus_over_nodes(requests, None, need) if requests else NO_GPUS

    # Requests and fractions

    def _gpus_without_claims(
        self, spec: SchedulingSpec, node: str | None, fraction: GpuFraction | None, *, is_admitted: bool
    ) -> PodGpus:
        cards = None if node is None else self.of_node(node)
        fraction = fraction if fraction and scheduler_allows_fractions(spec) else None
        shape = spec.shape  # its images differ from job to job, as do the labels in `spec`
        asked = shape.requests, shape.node_selector, shape.required, shape.tolerations, bool(spec.entries)
        is_hami = spec.scheduler == HAMI_SCHEDULER
        key = asked, cards, fraction, is_admitted, is_hami
        if (gpus := self._plain.get(key)) is not None:
            return gpus
        named = self._configured_gpu_resources(spec)
        requests = filter_gpu_resources(shape.requests, named)
        fraction = None if requests else fraction
        devices = tuple(each for each in requests if ANY_NODE.share_of_resource(each[0], named).cards)
        need = GpuNeed(
            devices, shape.node_selector, shape.required, shape.tolerations if is_admitted else None
        )
        if not (requests or fraction or spec.entries):
            gpus = NO_GPUS
        elif cards is None:
            gpus = self._max_gpus_over_nodes(requests, fraction, need, named, is_hami=is_hami)
        else:
            gpus = _convert_requests_to_gpus(cards, requests, fraction, need, named, is_hami=is_hami)
        if len(self._plain) >= _MAX_CACHED:
            self._plain.clear()
        self._plain[key] = gpus
        return gpus

    def _configured_gpu_resources(self, spec: SchedulingSpec) -> tuple[str, ...]:
        """Return the resources that count as GPUs due to the `gpuResources` setting or their DeviceClass."""
        named, devices = self._state.gpu_resources, self._state.devices
        if not devices.classes:
            return named
        classes = gpu_device_classes(devices.classes.values(), named)
        served = ((name, devices.class_for_extended_resource(name)) for name, _ in spec.shape.requests)
        return (*named, *(name for name, serving in served if serving and serving.name in classes))

    def _max_gpus_over_nodes(
        self,
        requests: tuple[tuple[str, int], ...],
        fraction: GpuFraction | None,
        need: GpuNeed,
        named: tuple[str, ...] = (),
        *,
        is_hami: bool = False,
    ) -> PodGpus:
        kinds: Iterable[Cards] = ()
        if (fraction and not fraction.part) or not self._resources_with_varying_share().isdisjoint(
            dict(requests)
        ):
            kinds = dict.fromkeys(self.of_node(node) for node in self._nodes_meeting_gpu_need(need))
        counted = [
            _convert_requests_to_gpus(cards, requests, fraction, need, named, is_hami=is_hami)
            for cards in kinds or (ANY_NODE,)
        ]
        return replace(max(counted, key=lambda each: each.own), model="")

    def _resources_with_varying_share(self) -> set[str]:
        """Return the resources whose fraction of a card depends on the node. It may include stale ones."""
        nodes = self._state.node_records if self._unchecked is None else self._unchecked
        shares = {each for node in nodes for each in self.of_node(node).shares}
        self._divided.update(name for name, share in shares if share != ANY_NODE.share_of_resource(name))
        self._unchecked = set()
        return self._divided

    def _nodes_meeting_gpu_need(self, need: GpuNeed) -> Iterator[str]:
        for node in sorted(self._state.node_records):
            facts, cards = self._state.nodes.facts(node), self.of_node(node)
            if cards.total and need.is_met_by(node, facts.labels, facts.taints, dict(cards.offers)):
                yield node

    # Claims

    def _add_claim_gpus(
        self,
        base: PodGpus,
        spec: SchedulingSpec,
        namespace: str,
        node: str | None,
        names: Mapping[str, str | None],
        shared_by: Mapping[str, str],
    ) -> PodGpus:
        """Add the GPUs of a Pod's ResourceClaims to `base`. For a missing claim, its template is used."""
        objects, need = self._state.devices, base.need or GpuNeed()
        own_gpus, model, shared, amounts = base.own, base.model, dict[str, Gpus](), dict(need.amounts)
        for entry in spec.entries:
            if (name := names.get(entry.name, "")) is None:
                continue
            claim = objects.claims.get(f"{namespace}/{name}")
            claimed = claim.spec if claim else objects.templates.get(f"{namespace}/{entry.template}")
            gpus, of_devices = self._allocated_gpus_and_model(claim, node) or (
                self._gpus_requested_by_claim(claimed, node),
                "",
            )
            if not gpus:
                continue
            model = model or of_devices
            for alternatives in claimed.requests if claimed else ():
                if len(alternatives) == 1 and self._gpus_of_request(alternatives[0], node):
                    amounts[CLASS_RESOURCE_PREFIX + alternatives[0].device_class] = alternatives[0].count or 1
            if entry.claim or entry.name in shared_by:
                shared[
                    f"{namespace}/{entry.claim}" if entry.claim else f"{shared_by[entry.name]}/{entry.name}"
                ] = gpus
            else:
                own_gpus += gpus
        if not (own_gpus or shared or base.unknown):
            return NO_GPUS
        need = replace(need, amounts=tuple(sorted(amounts.items())))
        return PodGpus(own_gpus, need, model, tuple(sorted(shared.items())), base.unknown)

    def _allocated_gpus_and_model(
        self, claim: ResourceClaimFacts | None, node: str | None
    ) -> tuple[Gpus, str] | None:
        """Return a claim's allocated GPUs and their model; None if none is known to be on the node."""
        if claim is None or node is None:
            return None
        known = {each.device.id: each for each in self._gpu_devices_on(node)}
        results = [(known[each.device_id], each) for each in claim.devices if each.device_id in known]
        if not results:
            return None
        gpus = sum(device.allocated_gpus(result) for device, result in results if not result.admin_access)
        return gpus, results[0][0].model

    def _gpus_requested_by_claim(self, asked: ClaimedDevices | None, node: str | None) -> Gpus:
        """Sum the GPUs that a claim requests. For `firstAvailable`, only the first alternative counts."""
        return sum(self._gpus_of_request(first, node) for first, *_ in asked.requests) if asked else 0

    def _gpus_of_request(self, request: RequestFacts, node: str | None) -> Gpus:
        """Return the GPUs that one device request of a claim asks for.

        The size of a device is taken from `node`, or without a node from the first that has a matching
        device. If none matches, each device of a GPU class counts as a whole card.
        """
        if (gpus := self._requested.get((request, node))) is not None:
            return gpus
        state = self._state
        serving = state.devices.classes.get(request.device_class)
        if serving is None or request.admin_access:
            return 0
        selectors = serving.selectors + request.selectors
        nodes = sorted(state.node_records) if node is None else [node]
        matching = (
            [each for each in self._gpu_devices_on(on) if _matches_selectors(selectors, each.device)]
            for on in nodes
        )
        if devices := next(filter(None, matching), None):
            largest = max(each.gpus for each in devices)
            gpus = count_device_gpus(devices) if request.count is None else request.count * largest
        else:
            gpus = (request.count or 1) * CARD * bool(gpu_device_classes([serving], state.gpu_resources))
        if len(self._requested) >= _MAX_CACHED:
            self._requested.clear()
        self._requested[request, node] = gpus
        return gpus

    def _gpu_devices_on(self, node: str) -> list[GpuDevice]:
        """Return a node's local DRA devices that are GPUs, judging by their driver or DeviceClass."""
        objects = self._state.devices
        if not objects.classes:
            return []
        if (devices := self._devices.get(node)) is None:
            classes = gpu_device_classes(objects.classes.values(), self._state.gpu_resources).values()
            devices = self._devices[node] = [
                to_gpu_device(pool, device)
                for pool in objects.pools.candidates_for_node(node)
                for device in pool.devices
                if device.reach.node_name == node
                and (
                    is_gpu(device.id.driver)
                    or any(_matches_selectors(each.selectors, device) for each in classes)
                )
            ]
        return devices

    def _device_counts_by_class(self, devices: list[GpuDevice]) -> Iterator[tuple[str, int]]:
        for each in self._state.devices.classes.values():
            if count := sum(_matches_selectors(each.selectors, one.device) for one in devices):
                names = CLASS_RESOURCE_PREFIX + each.name, each.extended_resource
                yield from ((name, count) for name in names if name)


def _convert_requests_to_gpus(
    cards: Cards,
    requests: tuple[tuple[str, int], ...],
    fraction: GpuFraction | None,
    need: GpuNeed,
    named: tuple[str, ...],
    *,
    is_hami: bool,
) -> PodGpus:
    shares = [(name, cards.share_of_resource(name, named), amount) for name, amount in requests]
    is_hami = is_hami or any(name in HAMI_RESOURCES for name, _ in requests)
    if is_hami and (part := hami_share_of_card(dict(requests), cards)) is not None:
        shares = [
            (name, part if name == NVIDIA_GPU else share, amount)
            for name, share, amount in shares
            if name not in HAMI_RESOURCES
        ]
    if fraction is not None:
        shares.append((MEMORY, fraction.share_of(cards), fraction.devices))
    own = sum(share.to_gpus(amount) for _, share, amount in shares)
    return PodGpus(own, need, cards.model, (), tuple(name for name, share, _ in shares if not share.known))


def _matches_selectors(selectors: Iterable[str], device: PublishedDevice) -> bool:
    return all(cached_selector_result(selector, device)[0] is True for selector in selectors)
