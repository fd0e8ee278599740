"""The structs of devices. Of the alpha fields, they have only the lists of an attribute.

Source: k8s.io/api/resource/v1, Kubernetes 1.37.
"""

from ganger.interpreting.admission.api_types.core import NodeSelector
from ganger.interpreting.admission.api_types.go_types import Int64, Opaque, Quantity, Time
from ganger.interpreting.admission.api_types.meta import Object, ObjectMeta
from ganger.interpreting.admission.api_types.structs import Struct


class CELDeviceSelector(Struct):
    expression: str | None = None


class DeviceSelector(Struct):
    cel: CELDeviceSelector | None = None


class OpaqueDeviceConfiguration(Struct):
    driver: str | None = None
    parameters: Opaque = None


class DeviceClassConfiguration(Struct):
    opaque: OpaqueDeviceConfiguration | None = None


class DeviceClassSpec(Struct):
    selectors: list[DeviceSelector] | None = None
    config: list[DeviceClassConfiguration] | None = None
    extended_resource_name: str | None = None


class DeviceClass(Object):
    spec: DeviceClassSpec | None = None


class DeviceAttribute(Struct):
    int_: Int64 | None = None
    bool_: bool | None = None
    string: str | None = None
    version: str | None = None
    ints: list[Int64] | None = None
    bools: list[bool] | None = None
    strings: list[str] | None = None
    versions: list[str] | None = None


class CapacityRequestPolicyRange(Struct):
    min: Quantity | None = None
    max: Quantity | None = None
    step: Quantity | None = None


class CapacityRequestPolicy(Struct):
    default: Quantity | None = None
    valid_values: list[Quantity] | None = None
    valid_range: CapacityRequestPolicyRange | None = None


class DeviceCapacity(Struct):
    value: Quantity | None = None
    request_policy: CapacityRequestPolicy | None = None


class Counter(Struct):
    value: Quantity | None = None


class CounterSet(Struct):
    name: str | None = None
    counters: dict[str, Counter] | None = None


class DeviceCounterConsumption(Struct):
    counter_set: str | None = None
    counters: dict[str, Counter] | None = None


class DeviceTaint(Struct):
    key: str | None = None
    value: str | None = None
    effect: str | None = None
    time_added: Time | None = None


class Device(Struct):
    name: str | None = None
    attributes: dict[str, DeviceAttribute] | None = None
    capacity: dict[str, DeviceCapacity] | None = None
    consumes_counters: list[DeviceCounterConsumption] | None = None
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    taints: list[DeviceTaint] | None = None
    binds_to_node: bool | None = None
    binding_conditions: list[str] | None = None
    binding_failure_conditions: list[str] | None = None
    allow_multiple_allocations: bool | None = None


class ResourcePool(Struct):
    name: str | None = None
    generation: Int64 | None = None
    resource_slice_count: Int64 | None = None


class ResourceSliceSpec(Struct):
    driver: str | None = None
    pool: ResourcePool | None = None
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    devices: list[Device] | None = None
    per_device_node_selection: bool | None = None
    shared_counters: list[CounterSet] | None = None


class ResourceSlice(Object):
    spec: ResourceSliceSpec | None = None


class DeviceToleration(Struct):
    key: str | None = None
    operator: str | None = None
    value: str | None = None
    effect: str | None = None
    toleration_seconds: Int64 | None = None


class CapacityRequirements(Struct):
    requests: dict[str, Quantity] | None = None


class ExactDeviceRequest(Struct):
    device_class_name: str | None = None
    selectors: list[DeviceSelector] | None = None
    allocation_mode: str | None = None
    count: Int64 | None = None
    admin_access: bool | None = None
    tolerations: list[DeviceToleration] | None = None
    capacity: CapacityRequirements | None = None


class DeviceSubRequest(Struct):
    name: str | None = None
    device_class_name: str | None = None
    selectors: list[DeviceSelector] | None = None
    allocation_mode: str | None = None
    count: Int64 | None = None
    tolerations: list[DeviceToleration] | None = None
    capacity: CapacityRequirements | None = None


class DeviceRequest(Struct):
    name: str | None = None
    exactly: ExactDeviceRequest | None = None
    first_available: list[DeviceSubRequest] | None = None


class DeviceConstraint(Struct):
    requests: list[str] | None = None
    match_attribute: str | None = None
    distinct_attribute: str | None = None


class DeviceClaimConfiguration(Struct):
    requests: list[str] | None = None
    opaque: OpaqueDeviceConfiguration | None = None


class DeviceClaim(Struct):
    requests: list[DeviceRequest] | None = None
    constraints: list[DeviceConstraint] | None = None
    config: list[DeviceClaimConfiguration] | None = None


class ResourceClaimSpec(Struct):
    devices: DeviceClaim | None = None


class DeviceRequestAllocationResult(Struct):
    request: str | None = None
    driver: str | None = None
    pool: str | None = None
    device: str | None = None
    admin_access: bool | None = None
    tolerations: list[DeviceToleration] | None = None
    binding_conditions: list[str] | None = None
    binding_failure_conditions: list[str] | None = None
    share_id: str | None = None
    consumed_capacity: dict[str, Quantity] | None = None


class DeviceAllocationResult(Struct):
    results: list[DeviceRequestAllocationResult] | None = None
    config: list[Opaque] | None = None


class AllocationResult(Struct):
    devices: DeviceAllocationResult | None = None
    node_selector: NodeSelector | None = None
    allocation_timestamp: Time | None = None


class ResourceClaimConsumerReference(Struct):
    api_group: str | None = None
    resource: str | None = None
    name: str | None = None
    uid: str | None = None


class Condition(Struct):
    type: str | None = None
    status: str | None = None
    observed_generation: Int64 | None = None
    last_transition_time: Time | None = None
    reason: str | None = None
    message: str | None = None


class AllocatedDeviceStatus(Struct):
    driver: str | None = None
    pool: str | None = None
    device: str | None = None
    share_id: str | None = None
    conditions: list[Condition] | None = None
    data: Opaque = None
    network_data: Opaque = None


class ResourceClaimStatus(Struct):
    allocation: AllocationResult | None = None
    reserved_for: list[ResourceClaimConsumerReference] | None = None
    devices: list[AllocatedDeviceStatus] | None = None


class ResourceClaim(Object):
    spec: ResourceClaimSpec | None = None
    status: ResourceClaimStatus | None = None


class ResourceClaimTemplateSpec(Struct):
    metadata: ObjectMeta | None = None
    spec: ResourceClaimSpec | None = None


class ResourceClaimTemplate(Object):
    spec: ResourceClaimTemplateSpec | None = None


class DeviceTaintSelector(Struct):
    driver: str | None = None
    pool: str | None = None
    device: str | None = None


class DeviceTaintRuleSpec(Struct):
    device_selector: DeviceTaintSelector | None = None
    taint: DeviceTaint | None = None


class DeviceTaintRuleStatus(Struct):
    conditions: list[Condition] | None = None


class DeviceTaintRule(Object):
    spec: DeviceTaintRuleSpec | None = None
    status: DeviceTaintRuleStatus | None = None
