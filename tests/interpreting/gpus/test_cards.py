"""What share of a card the resources and the devices of a node are."""

from fractions import Fraction

import pytest

from ganger.domain.devices.allocations import AllocatedDevice
from ganger.domain.kube.gpu_names import is_gpu
from ganger.interpreting.gpus.cards import CARD, ceil_to_cards, node_cards, to_card_count
from ganger.interpreting.gpus.counts import count_device_gpus, to_gpu_device
from support.objects import devices

GPU = "nvidia.com/gpu"
GKE = "cloud.google.com/gke-"
INTEL = "gpu.intel.com/"


@pytest.mark.parametrize(
    "name",
    f"{GPU} {GPU}.shared nvidia.com/mig-1g.5gb amd.com/cpx_nps4 google.com/tpu huawei.com/Ascend910 "
    "habana.ai/gaudi aws.amazon.com/neuron gpu.intel.com/i915 volcano.sh/vgpu-number".split(),
)
def test_is_gpu_accepts_accelerator_resource_names_of_all_vendors(name):
    assert is_gpu(name)


@pytest.mark.parametrize(
    "name",
    "smarter-devices/uinput example.com/output rdma/gpudirect example.com/transcendent nvidia.com/gpumem "
    "nvidia.com/gpucores aliyun.com/gpu-mem gpu.intel.com/millicores aws.amazon.com/neuroncore".split(),
)
def test_is_gpu_rejects_other_devices_and_gpu_memory_or_core_resources(name):
    assert not is_gpu(name)


@pytest.mark.parametrize(
    ("labels", "offers", "total", "model"),
    [
        ({}, {GPU: 8, "smarter-devices/uinput": 20}, 8, ""),
        (
            {f"{GPU}.product": "H100"},
            {GPU: 1, "nvidia.com/mig-1g.10gb": 7, "nvidia.com/mig-7g.80gb": 1},
            3,
            "H100",
        ),
        ({}, {"nvidia.com/mig-2g.12gb": 4}, 2, ""),
        ({}, {"nvidia.com/mig-1c.3g.20gb": 3}, Fraction(3, 7), ""),
        ({f"{GPU}.product": "A100-MIG-1g.5gb", f"{GPU}.count": "14"}, {GPU: 14}, 2, "A100"),
        ({f"{GPU}.product": "A100-MIG-1g.5gb-SHARED", f"{GPU}.replicas": "2"}, {GPU: 14}, 1, "A100"),
        ({f"{GPU}.product": "L4-SHARED", f"{GPU}.replicas": "17"}, {GPU: 34}, 2, "L4"),
        ({f"{GPU}.replicas": "4"}, {GPU: 0, f"{GPU}.shared": 8}, 2, ""),
        ({f"{GPU}.count": "2"}, {GPU: 20}, 2, ""),
        ({f"{GPU}.count": "8", f"{GPU}.replicas": "0"}, {GPU: 7}, 7, ""),
        ({f"{INTEL}device.count": "2"}, {f"{INTEL}i915": 20}, 2, ""),
        ({f"{INTEL}device.count": "2"}, {f"{INTEL}xe": 1, GPU: 4}, 5, ""),
        (
            {f"{INTEL}device-id.0300-9a49.count": "1", f"{INTEL}device-id.0380-0bd5.count": "2"},
            {f"{INTEL}i915": 5, f"{INTEL}xe": 10},
            3,
            "",
        ),
        ({f"{GPU}.count": "many", f"{GPU}.replicas": "-4"}, {GPU: 4}, 4, ""),
        (
            {f"{GKE}accelerator": "a100", f"{GKE}gpu-partition-size": "1g.5gb"}
            | {f"{GKE}max-shared-clients-per-gpu": "3"},
            {GPU: 21},
            1,
            "a100",
        ),
        (
            {"amd.com/gpu.product-name": "MI300X"},
            {"amd.com/spx_nps1": 5, "amd.com/cpx_nps1": 24},
            8,
            "MI300X",
        ),
        (
            {},
            {f"aws.amazon.com/neuron{each}": n for each, n in (("", 16), ("device", 16), ("core", 32))},
            16,
            "",
        ),
    ],
)
def test_physical_gpu_count_and_model_follow_from_labels_and_resources(labels, offers, total, model):
    cards = node_cards(labels, offers)
    assert (Fraction(cards.total, CARD), cards.model) == (total, model)
    assert all(share.known for _, share in cards.shares)


@pytest.mark.parametrize(
    "name",
    f"{GPU}.shared volcano.sh/vgpu-number aliyun.com/gpu-mem nvidia.com/mig-x nvidia.com/mig-1g.24gb "
    "amd.com/cpx_nps4 aws.amazon.com/neuroncore".split(),
)
def test_card_share_of_a_partial_gpu_resource_is_unknown_without_labels(name):
    assert not node_cards({}, {name: 8}).share_of_resource(name).known


def test_card_shares_convert_to_decimals_and_rounded_up_integers():
    figures = [
        (to_card_count(each), ceil_to_cards(each)) for each in (0, CARD // 7, 2 * CARD, 2 * CARD + CARD // 2)
    ]
    assert figures == [(0, 0), (0.142857, 1), (2, 2), (2.5, 3)]


def _of_pool(*listed, **spec):
    pool = devices.device_objects(devices.pool(listed, **spec)).pools.get((devices.DRIVER, "n1"))
    return [to_gpu_device(pool, each) for each in pool.devices]


def _texts(**attributes):
    return {"attributes": {name: {"string": value} for name, value in attributes.items()}}


def test_a_card_that_is_offered_in_several_partitions_counts_once():
    def counters(cores, memory):
        return {"cores": {"value": str(cores)}, "memory": {"value": str(memory)}}

    def part(name, *used, **fields):
        return devices.device(
            name, consumesCounters=[{"counterSet": "a", "counters": counters(*used)}], **fields
        )

    found = _of_pool(
        *(part("whole", 132, 8), part("half", 66, 8), part("small", 16, 1, **_texts(profile="1g.10gb"))),
        sharedCounters=[{"name": "a", "counters": counters(132, 8)}],
    )
    assert ([each.gpus for each in found], count_device_gpus(found)) == ([CARD, CARD // 2, CARD // 7], CARD)


def test_devices_with_the_same_pci_address_count_as_one_card():
    found = _of_pool(*(devices.device(name, **_texts(pciBusID=at)) for name, at in ("a1", "b1", "c2")))
    assert count_device_gpus(found) == 2 * CARD


def test_claims_card_share_is_proportional_to_consumed_capacity():
    (found,) = _of_pool(devices.device("d", capacity={"memory": {"value": "80Gi"}}))
    names = {"request": "r", "driver": devices.DRIVER, "pool": "n1", "device": "d"}
    assert (
        found.allocated_gpus(AllocatedDevice(**names, consumed_capacity=(("memory", "20Gi"),))) == CARD // 4
    )
    assert found.allocated_gpus(AllocatedDevice(**names)) == CARD
