"""The GPUs that the parts of a job want: its groups, and objects such as a Job."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.objects import SchedulingSpec
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import parse_pod_template_spec
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.gpus.cards import GpuNeed, Gpus
from ganger.interpreting.gpus.counts import GpuCounts, PodGpus, total_gpus
from ganger.interpreting.gpus.fractions import parse_gpu_fraction
from ganger.interpreting.workloads.creation.template_defaults import with_admission_defaults
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.interpreting.workloads.lives.demand import PARSE_ERRORS, PartLife
from ganger.interpreting.workloads.lives.pod_life import SeenTime
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPodSpec


class TemplateGpus(NamedTuple):
    state: State
    counts: GpuCounts

    def gpus_per_pod(self, owner: Mapping[str, Any], template: Mapping[str, Any] | None) -> PodGpus:
        """Return the GPUs that one Pod of a Pod template requests. Raises one of PARSE_ERRORS."""
        namespace, template = owner["metadata"].get("namespace") or "", template or {}
        if self.state.read_objects.get(LIMIT_RANGE.name):  # their defaults can request GPUs
            msgspec.convert(template.get("spec") or {}, TrimmedPodSpec)
            template = with_admission_defaults(self.state, namespace, template)
        spec = _parse_template_spec(msgspec.json.encode(template.get("spec") or {}))
        fraction = parse_gpu_fraction((template.get("metadata") or {}).get("annotations"))
        return self.counts.of_spec(namespace, spec, fraction)

    def refers_to_missing_claim(self, owner: Mapping[str, Any], template: Mapping[str, Any] | None) -> bool:
        """Whether a Pod template refers to a ResourceClaim or claim template that does not exist."""
        namespace, devices = owner["metadata"].get("namespace") or "", self.state.devices
        return any(
            f"{namespace}/{each.get('resourceClaimName')}" not in devices.claims
            and f"{namespace}/{each.get('resourceClaimTemplateName')}" not in devices.templates
            for each in ((template or {}).get("spec") or {}).get("resourceClaims") or ()
        )


class TrackedPart(PartLife, kw_only=True):
    """A part of a tracked job, with the `gpus` that it wants in all.

    `asks` and `labels` come from its Pod templates. `gpus` can be too low if a claim is missing
    (`lacks_claim`), or if only its child objects have the templates (`is_composed`).
    """

    maker: OwnerMetadata
    gpus: Gpus = 0
    asks: tuple[GpuNeed, ...] = ()
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    lacks_claim: bool = False
    is_composed: bool = False

    def update_with_gpus(
        self, gpus: TemplateGpus, reader: JobReader, manifest: Mapping[str, Any], seen: SeenTime
    ) -> bool:
        """Update from a job's manifest; return whether it was just scaled to zero. Raises PARSE_ERRORS."""
        had_pods = self.pods
        facts = self.update_from_job_manifest(reader, manifest, seen)
        if facts is None:
            return False
        roles = reader.roles_for_quota(manifest, facts) if self.holds else facts.roles
        self._set_gpu_requests((role.number, gpus.gpus_per_pod(manifest, role.template)) for role in roles)
        self.lacks_claim = any(gpus.refers_to_missing_claim(manifest, role.template) for role in roles)
        self.is_composed = any(role.template is None for role in roles)
        self.labels = _template_labels(roles[0].template) if roles else {}
        return bool(facts.zero and had_pods and not self.pods)

    def update_gpus_from_group_spec(self, gpus: TemplateGpus, manifest: Mapping[str, Any]) -> None:
        """Set the GPU requests from the Pod templates of a Kueue Workload, or a Volcano PodGroup's sum."""
        spec = manifest["spec"]
        with suppress(*PARSE_ERRORS):  # the Pods then give the GPUs
            summed = gpus.counts.of_summed_requests(parse_amounts(spec.get("requests") or {}))
            sets = ((each["number"], gpus.gpus_per_pod(manifest, each)) for each in spec.get("podSets", ()))
            self._set_gpu_requests([(1, summed), *sets])

    def _set_gpu_requests(self, pods: Iterable[tuple[int, PodGpus]]) -> None:
        pods = list(pods)
        self.gpus = total_gpus(pods)
        self.asks = tuple(each.need for number, each in pods if number and each.need is not None)


def _template_labels(template: Mapping[str, Any] | None) -> dict[str, str]:
    return msgspec.convert(((template or {}).get("metadata") or {}).get("labels") or {}, dict[str, str])


@bounded_cache(1024, key_bytes=4096)
def _parse_template_spec(text: bytes) -> SchedulingSpec:
    """Parse a Pod spec with defaults: a template often has only limits, which become the requests."""
    spec = msgspec.json.decode(msgspec.json.encode(msgspec.json.decode(text, type=TrimmedPodSpec)))
    return parse_pod_template_spec(msgspec.json.encode(with_pod_defaults(spec, (), None)))
