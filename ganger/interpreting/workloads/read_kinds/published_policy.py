"""The settings that `ganger schedule` publishes on its Lease, for readers that do not have its store.

Anyone who may read the Lease reads them, so they have no names: neither `gpuResources` nor the profiles.
They count only while their `holder` has the Lease, since an earlier release would leave them there.
"""

from typing import Final, Literal

import msgspec

from ganger.domain.errors import FieldError
from ganger.domain.events import Payload, SchedulerConfigured
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.policy import GPU, POLICIES, GpuPolicy
from ganger.domain.kube.profile import DEFAULT_PROFILE
from ganger.domain.state.state import State
from ganger.interpreting.workloads.trimming.declaration import ReadKind, fields
lazy from ganger.interpreting.admission.api_types.kube_scheduler import Ganger
lazy from ganger.interpreting.admission.configuration.policy import dump_policy, parse_gpu_policy_settings

POLICY: Final = "ganger.dev/policy"
LEASE_NAMESPACE: Final = "kube-system"
LEASES: Final = f"/apis/coordination.k8s.io/v1/namespaces/{LEASE_NAMESPACE}/leases"

LEASE: Final = ReadKind(
    Kind(name="Lease", group="coordination.k8s.io", versions=("v1",), plural="leases"),
    fields(spec=fields(names="holderIdentity")),
    annotations=(POLICY,),
)
"""It is read by its name, and is never listed or watched."""


class PublishedPolicy(msgspec.Struct, frozen=True, rename="camel"):
    """The scheduling policy that `ganger schedule` publishes in an annotation of its Lease."""

    policy: str
    holder: str
    default_profiles: bool
    order: str | None = None
    hold_factor: float | None = None
    hold_after: str | None = None
    siblings: Literal["greedy", "lean"] = "greedy"
    single_zone_node_groups: bool = False

    @property
    def is_gpu(self) -> bool:
        return self.policy == GPU

    @property
    def gpu_settings(self) -> GpuPolicy | None:
        """The settings of the policy `gpu`; None for another policy, or for invalid settings."""
        own = Ganger(
            policy=self.policy, order=self.order, hold_factor=self.hold_factor, hold_after=self.hold_after
        )
        faults: list[FieldError] = []
        policy = parse_gpu_policy_settings(own, (), faults, [])
        return None if faults else policy


def policy_annotation(
    config: SchedulerConfigured, holder: str, *, single_zone_node_groups: bool = False
) -> str:
    """Encode the policy settings of `config` as JSON, for the annotation on the scheduler's Lease."""
    settings = {key: value for key, value in dump_policy(config.gpu).items() if key != "gpuResources"}
    is_default = all(profile == DEFAULT_PROFILE for profile in config.profiles)
    more = {
        "retry": config.retry,
        "siblings": config.siblings,
        "defaultProfiles": is_default,
        "holder": holder,
    }
    if single_zone_node_groups:
        more["singleZoneNodeGroups"] = True
    return msgspec.json.encode(settings | more).decode()


def published_policy(state: State, scheduler: str) -> PublishedPolicy | None:
    """Return the policy on the Lease of `scheduler`; None if it is unread, missing, stale or invalid."""
    lease = state.read_objects.get(LEASE.name, {}).get(f"{LEASE_NAMESPACE}/{scheduler}")
    if lease is None:
        return None
    text = (lease.manifest["metadata"].get("annotations") or {}).get(POLICY, "")
    found = parse_published_policy(text)
    holder = (lease.manifest.get("spec") or {}).get("holderIdentity")
    return found if found and holder and found.holder == holder else None


def parse_published_policy(text: str) -> PublishedPolicy | None:
    """Return the policy in the annotation of a Lease; None if it is invalid or unknown."""
    try:
        found = msgspec.json.decode(text, type=PublishedPolicy)
    except msgspec.DecodeError, RecursionError:
        return None
    return found if found.policy in POLICIES else None


def published_policy_events(state: State, scheduler: str, *others: str) -> list[Payload]:
    """Return the events after which a copy of an observed cluster schedules as `scheduler` does.

    There are none unless its Lease names the policy `gpu`. The store of `ganger schedule` needs none.
    A State has one policy, so it also applies to the Pods of the `others`; no further Pods are scheduled.
    """
    published = published_policy(state, scheduler) if state.is_observe_only else None
    if not (state.observed and published and published.is_gpu and (policy := published.gpu_settings)):
        return []
    config = msgspec.structs.replace(state.config, gpu=policy, retry="onChange", siblings=published.siblings)
    return [*state.observed.scheduler_change_events((scheduler, *others)), config]
