"""Kueue's Configuration: what a run applies of it, and the names of all other fields.

Source: Kueue 0.19, apis/config/v1beta1 and v1beta2, pkg/config/validation.go and pkg/workload/workload.go.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from fractions import Fraction
from math import ceil
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.resources import CPU
from ganger.interpreting.admission import faults
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.queues.kueue.rules import validate_against_schema
from ganger.plan.load import Load, LoadJob
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.objects import cluster_queue_and_blockers

_IGNORE_UNDECLARED: Final = "IgnoreUndeclared"
_TRANSFORMATION_SCHEMA: Final = {
    "input!": str,
    "strategy": ("Retain", "Replace"),
    "multiplyBy": str,
    "outputs": dict,
}
_APPLIED_FIELDS: Final[Mapping[str, Mapping[str, Any]]] = {
    "fairSharing": {"enable": object, "preemptionStrategies": [str]},
    "resources": {
        "excludeResourcePrefixes": [str],
        "quotaCheckStrategy": ("BlockUndeclared", _IGNORE_UNDECLARED),
        "transformations": [_TRANSFORMATION_SCHEMA],
    },
}
_MODELLED_STRATEGIES: Final = ["LessThanOrEqualToFinalShare", "LessThanInitialShare"]
_CAN_CHANGE_WAITS: Final = frozenset(
    """admissionFairSharing fairSharing.preemptionStrategies featureGates integrations
    manageJobsWithoutQueueName managedJobsNamespaceSelector multiKueue resources.deviceClassMappings
    waitForPodsReady""".split()
)
_CONTROLLER_FIELDS: Final = frozenset(
    """clientConnection controller health internalCertManagement leaderElection metrics namespace
    objectRetentionPolicies pprofBindAddress queueVisibility tls visibilityServer webhook""".split()
)


class Transformation(NamedTuple):
    """A Kueue resource transformation: maps requests for the resource `input` to quota in `outputs`."""

    input: str
    outputs: Mapping[str, Fraction]
    multiply_by: str | None
    retains: bool


class KueueConfiguration:
    """The parts of Kueue's Configuration that a simulation applies. Raises ValueError for a wrong value."""

    def __init__(self, manifest: Mapping[str, Any]) -> None:
        self._others = [
            name for name in manifest if name not in ("apiVersion", "kind", "metadata", *_APPLIED_FIELDS)
        ]
        for name, schema in _APPLIED_FIELDS.items():
            fields = manifest.get(name, {})
            others = [each for each in fields if each not in schema] if isinstance(fields, dict) else []
            for fault in validate_against_schema(fields, {**schema, **dict.fromkeys(others, object)}, name):
                raise ValueError(fault)
            self._others += (f"{name}.{each}" for each in others)
        sharing, resources = manifest.get("fairSharing", {}), manifest.get("resources", {})
        # v1beta1 has a switch. In v1beta2, the presence of the field is enough.
        is_old = manifest["apiVersion"].endswith("v1beta1")
        self.fair_sharing = sharing.get("enable") is True if is_old else "fairSharing" in manifest
        if "enable" in sharing and not is_old:
            self._others.append("fairSharing.enable")
        if (
            self.fair_sharing
            and (sharing.get("preemptionStrategies") or _MODELLED_STRATEGIES) != _MODELLED_STRATEGIES
        ):
            self._others.append("fairSharing.preemptionStrategies")
        self._excluded = tuple(resources.get("excludeResourcePrefixes", ()))
        self._ignores_undeclared = resources.get("quotaCheckStrategy") == _IGNORE_UNDECLARED
        if self._ignores_undeclared and self._excluded:
            rule = "does not go with excludeResourcePrefixes"
            raise ValueError(faults.invalid("resources.quotaCheckStrategy", _IGNORE_UNDECLARED, rule))
        self._transformations = [
            _parse_transformation(*each) for each in enumerate(resources.get("transformations", ()))
        ]

    def ignored_field_notes(self) -> Iterator[str]:
        others = set(self._others)
        for names, what in (
            (others & _CAN_CHANGE_WAITS, "are not applied, though they can change waits"),
            (others - _CAN_CHANGE_WAITS - _CONTROLLER_FIELDS, "are unknown, and not applied"),
            (others & _CONTROLLER_FIELDS, "only set up Kueue's controller, and are skipped"),
        ):
            if names:
                yield f"these fields of the Configuration {what}: {', '.join(sorted(names))}"

    def apply_to_load(self, load: Load) -> Load:
        """Return `load` with fair sharing set, and the requests that Kueue would count against quota."""
        load = replace(load, fair_sharing=self.fair_sharing)
        if not (self._excluded or self._transformations or self._ignores_undeclared):
            return load
        queued = QueuedJobs(load)
        tree = QuotaTree(queued.versions[-1][1])

        def with_quota_requests(number: int, job: LoadJob) -> LoadJob:
            if job.workload is None:
                return job
            workload, sets = queued.workload_of(job, number), []
            queue = cluster_queue_and_blockers(tree, workload)[0] if self._ignores_undeclared else None
            for pods in job.workload.pod_sets or workload.pod_sets:
                requests = self._requests_for_quota(pods.requests, is_recorded=bool(job.workload.pod_sets))
                if queue is not None:
                    covered = {name for group in queue.groups for name in group.resources}
                    requests = {name: amount for name, amount in requests.items() if name in covered}
                sets.append(replace(pods, requests=requests))
            return replace(job, workload=replace(job.workload, pod_sets=tuple(sets)))

        return replace(load, jobs=tuple(with_quota_requests(*each) for each in enumerate(load.jobs)))

    def _requests_for_quota(self, requests: Mapping[str, int], *, is_recorded: bool) -> dict[str, int]:
        """Apply Kueue's exclusions and transformations. Negative outputs never reduce a direct request."""
        requested = {
            name: Fraction(amount, _base_units_per_unit(name))
            for name, amount in requests.items()
            if not name.startswith(self._excluded)
        }
        retained, outputs = dict(requested), defaultdict[str, Fraction](Fraction)
        for each in self._transformations:
            # A recorded Workload has the outputs already if its cluster had this transformation.
            is_done = is_recorded and each.retains and each.outputs.keys() <= requested.keys()
            if each.input in requested and not is_done:
                for name, factor in each.outputs.items():
                    outputs[name] += requested[each.input] * requested.get(each.multiply_by or "", 1) * factor
                if not each.retains:
                    retained.pop(each.input, None)
        totals = {
            name: retained.get(name, 0) + max(outputs.get(name, 0), 0)
            for name in sorted({*retained, *outputs})
        }
        return {name: ceil(total * _base_units_per_unit(name)) for name, total in totals.items() if total}


def _parse_transformation(index: int, fields: Mapping[str, Any]) -> Transformation:
    outputs = {}
    for name, factor in fields.get("outputs", {}).items():
        try:
            outputs[name] = parse_quantity(str(factor))
        except ValueError:
            path = f"resources.transformations[{index}].outputs.{name}"
            raise ValueError(faults.invalid(path, factor, "must be a quantity, such as 2 or 500m")) from None
    return Transformation(
        fields["input"], outputs, fields.get("multiplyBy"), fields.get("strategy") != "Replace"
    )


def _base_units_per_unit(resource: str) -> int:
    return 1000 if resource == CPU else 1
