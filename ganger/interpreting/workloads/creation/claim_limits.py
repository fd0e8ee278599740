"""The limits that the ResourceQuotas and LimitRanges of a namespace set on new PersistentVolumeClaims.

Source: Kubernetes 1.34, the evaluator of claims in pkg/quota, and PersistentVolumeClaimValidateLimitFunc.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM
from ganger.domain.kube.resources import to_quantity
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import VolumeRequest, parse_volume_claim
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.creation.containers import Json, to_base_units
from ganger.interpreting.creation.defaults import limit_range_items
from ganger.interpreting.creation.limit_ranges import BrokenBound
from ganger.interpreting.creation.quotas import (
    STORAGE_CLASS_INFIX,
    base_resource_name,
    hard_limits,
    parse_quota_amounts,
)
from ganger.interpreting.workloads.creation.invalid_quantities import invalid_quantity_message
from ganger.interpreting.workloads.creation.missing_pods import MissingPods
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.pods_of_jobs import MAX_PODS, PodMaker
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.interpreting.workloads.trimming.declaration import ReadKind

_STORAGE: Final = "storage"
_CLAIMS: Final = "persistentvolumeclaims"
_SIZE_FIELD: Final = "spec.resources.requests.storage"


class NewClaims(NamedTuple):
    """The PersistentVolumeClaims to create for one Pod volume: how many, and what each requests."""

    volume: str
    number: int
    request: VolumeRequest


def claims_for_missing_pods(
    state: State, job: JobView, pods: MissingPods, default_class: str
) -> Iterator[NewClaims]:
    """Yield the PVCs to create for a job's missing Pods, less those that a StatefulSet can reuse."""
    for volume in pods.spec.get("volumes") or ():
        if (spec := ((volume.get("ephemeral") or {}).get("volumeClaimTemplate") or {}).get("spec")) is None:
            continue
        left = 0
        if volume.get("name") in pods.role.kept_volumes:
            # `replicas` can be billions. The claims of scaled-down Pods have the lowest ordinals.
            examined = pods.role._replace(number=min(pods.role.number, MAX_PODS + len(state.volumes.claims)))
            names = PodMaker(job.ref.name, {}, job.pods).kept_claim_names(examined, volume["name"])
            left = sum(f"{job.ref.namespace}/{name}" in state.volumes.claims for name in names)
        given = {name: value for name, value in spec.items() if value is not None}
        request = parse_volume_claim("", {"spec": {"storageClassName": default_class, **given}}).request
        if pods.role.number > left:
            yield NewClaims(volume.get("name") or "", pods.role.number - left, request)


def quota_needed_by_claims(claims: Iterable[NewClaims], spare: int) -> Counter[str]:
    """Return the minimum quota that a job's new PVCs need, not counting those of its optional Pods."""
    needed = Counter[str]()
    for _, number, request in claims:
        needed.update({name: max(number - spare, 0) * each for name, each in _claim_usage(request).items()})
    return needed


def _claim_usage(request: VolumeRequest) -> Counter[str]:
    """Return the quota usage of one PersistentVolumeClaim, by ResourceQuota resource name."""
    usage = {f"requests.{_STORAGE}": request.size, _CLAIMS: 1}
    of_class = {f"{request.storage_class}{STORAGE_CLASS_INFIX}{name}": usage[name] for name in usage}
    return Counter({**usage, **of_class, f"count/{_CLAIMS}": 1})


def is_quota_on_claims(quota: Json) -> bool:
    """Whether a ResourceQuota limits PVC count or storage. A scoped quota applies only to Pods."""
    spec = quota.get("spec") or {}
    is_about_claims = any(name.endswith((f"requests.{_STORAGE}", _CLAIMS)) for name in spec.get("hard") or ())
    return is_about_claims and not (spec.get("scopes") or spec.get("scopeSelector"))


def quota_used_by_claims(before: State, now: State, quota: Json) -> Counter[str]:
    """Return how much of a ResourceQuota the PersistentVolumeClaims use after a simulated change.

    Usage in the quota's status that the claims read before the change do not explain is included.
    """
    prefix = f"{quota['metadata']['namespace']}/"
    seen, present = Counter[str](), Counter[str]()
    for total, state in ((seen, before), (present, now)):
        for key, claim in state.volumes.claims.items():
            if key.startswith(prefix):
                total.update(_claim_usage(claim.request))
    return present + (Counter(parse_quota_amounts((quota.get("status") or {}).get("used"))) - seen)


def violated_limit_range_bounds(size: int, limit_range: Json) -> Iterator[BrokenBound]:
    """Yield the bounds that a claim of `size` bytes breaks."""
    for index, item in limit_range_items(limit_range, PERSISTENT_VOLUME_CLAIM.name):
        for rule, sign in (("min", -1), ("max", 1)):
            bound = (item.get(rule) or {}).get(_STORAGE)
            if bound is not None and sign * (size - to_base_units(_STORAGE, bound)) > 0:
                yield BrokenBound(index, rule, _STORAGE, bound, None, "requests", size)


def refused_claims(before: State, now: State, keys: Sequence[str]) -> Iterator[tuple[str, Faults]]:
    """Yield each new or enlarged PVC that a LimitRange or ResourceQuota would reject, with the errors.

    The claims are assumed to be submitted in the order of `keys`.
    """
    growth = {key: _usage_of_claim_key(now, key) - _usage_of_claim_key(before, key) for key in keys}
    for at, key in enumerate(keys):
        namespace, size = key.partition("/")[0], now.volumes.claims[key].request.size
        later = (growth[each] for each in keys[at + 1 :] if each.startswith(f"{namespace}/"))
        messages = [
            f"LimitRange {each['metadata']['name']} has the {broken.rule} {broken.bound} for a claim"
            for each in _valid_objects(now, LIMIT_RANGE, namespace)
            for broken in violated_limit_range_bounds(size, each)
        ]
        not_yet = sum(later, Counter[str]())
        for quota in filter(is_quota_on_claims, _valid_objects(now, RESOURCE_QUOTA, namespace)):
            messages += _exceeded_quota_messages(
                quota, quota_used_by_claims(before, now, quota) - not_yet, growth[key]
            )
        if messages and growth[key]:
            yield key, [faults.forbidden(_SIZE_FIELD, text) for text in messages]


def _exceeded_quota_messages(quota: Json, total: Mapping[str, int], requested: Counter[str]) -> Iterator[str]:
    for name, hard in hard_limits(quota).items():
        if requested[name] and total[name] > hard:
            amounts = {"requested": requested[name], "used": total[name] - requested[name], "limited": hard}
            told = (
                f"{word}: {name}={to_quantity(base_resource_name(name), amounts[word])}" for word in amounts
            )
            yield f"exceeded quota: {quota['metadata']['name']}, {', '.join(told)}"


def _usage_of_claim_key(state: State, key: str) -> Counter[str]:
    return _claim_usage(claim.request) if (claim := state.volumes.claims.get(key)) else Counter()


def _valid_objects(state: State, kind: ReadKind, namespace: str) -> Iterator[Json]:
    return (
        each for each in manifests_of_kind(state, kind, namespace) if not invalid_quantity_message(kind, each)
    )
