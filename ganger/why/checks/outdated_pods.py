"""Pods that differ from the template of their controller, so that new Pods may start where these do not.

Webhooks and queues add to a Pod, and would do so again. So a Pod is outdated only if it contradicts its
template, lacks a toleration of it, or has an earlier revision than its StatefulSet.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref, join_first_few
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.wording import by_count
from ganger.domain.objects import Pod
from ganger.interpreting.findings.commands import kubectl_on_objects
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.reader import JobPart, is_active, role_index
from ganger.why.case.case import Case
from ganger.why.checks.started import is_pod_running

_REVISION: Final = "controller-revision-hash"
_MOST_PODS: Final = 20
"""A command names at most so many Pods."""


def with_outdated_pods_remedy(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    """Add a remedy to delete Pods that differ from their template, if there are any, to the findings.

    It becomes the first remedy of the first blocking scheduling or startup finding.
    """
    if not case.level or case.shared is not None or case.forked_at is not None:
        return findings
    owners = {each.uid: each for each in case.job.parts if _has_mutable_template(each)}
    causes = (each for each in findings if each.stage in (Stage.SCHEDULING, Stage.STARTUP))
    cause = next((each for each in causes if each.is_blocking and each.needs_change), None)
    if not owners or cause is None:
        return findings
    is_placed = cause.stage is Stage.STARTUP
    stuck = (
        [pod for pod in case.job.bound if not is_pod_running(case, pod)] if is_placed else case.job.pending
    )
    outdated = dict(_outdated_pods(case, owners, list(filter(is_active, stuck)), is_placed=is_placed))
    if not outdated:
        return findings
    pods = list(outdated)
    names = join_first_few((each,) for each in pods)
    differ = by_count(len(pods), "differs from its template", "differ from their template")
    delete = kubectl_on_objects("delete", [Ref.parse(each.subject) for each in pods])
    remedy = Remedy(
        kind=Fix.DELETE,
        phrase=(
            "delete ",
            *names,
            f", which {differ} and will be recreated",
        ),
        edits=()
        if is_placed
        else tuple(DeleteObject(POD.name, each.key) for each in pods),  # no kubelet runs
        subjects=tuple(each.subject for each in pods),
        commands=(delete,) if len(pods) <= _MOST_PODS else (),
        stops_no_work=True,
    )
    if not any(each.reader and each.reader.replaces_deleted_pods for each in owners.values()):
        step = ", and check the webhook of its operator if the Pods still differ"
        remedy = Remedy(
            kind=Fix.RESUBMIT,
            phrase=("submit ", case.job.parts[0].ref, f" again{step}"),
            is_exact_repair=True,
        )
    told = cause.with_first_clauses([(*names, f" {differ}: {outdated[pods[0]]}")])
    return [replace(told, remedies=(remedy, *cause.remedies)) if each is cause else each for each in findings]


def _has_mutable_template(part: JobPart) -> bool:
    if part.reader is None or part.facts is None or part.facts.has_ended:
        return False
    return not part.reader.has_fixed_template


def _outdated_pods(
    case: Case, owners: Mapping[str, JobPart], pods: Sequence[Pod], *, is_placed: bool
) -> Iterator[tuple[Ref, str]]:
    """Yield each outdated Pod, with its first difference from the template of its direct owner."""
    manifests = case.manifests_at([pod.manifest for pod in pods])
    for pod in pods:
        manifest = manifests[pod.manifest]
        owner = next(
            (owners.get(each.uid) for each in OwnerMetadata.from_metadata(manifest["metadata"]).owners), None
        )
        if owner is None or owner.facts is None or (index := role_index(owner.facts.roles, pod)) is None:
            continue
        wanted, own = ManifestSection(owner.facts.roles[index].template or {}), ManifestSection(manifest)
        compare = _image_differences if is_placed else _scheduling_field_differences
        try:
            difference = next(compare(wanted.at("spec"), own.at("spec")), "")
        except ValueError:
            continue  # the stage `creation` reports a template that is invalid
        revision = dict(pod.labels).get(_REVISION)
        if not difference and revision and owner.facts.revision not in ("", revision):
            difference = f"the current revision is {owner.facts.revision}, not {revision}"
        if difference:
            yield Ref.parse(pod.subject), difference


def _scheduling_field_differences(wanted: ManifestSection, actual: ManifestSection) -> Iterator[str]:
    for key, value in wanted.at("nodeSelector").fields.items():
        if actual.at("nodeSelector").fields.get(key) != value:
            yield f"the template selects {key}={value}"
    tolerated = {each.text("key") for each in actual.items_of("tolerations")}
    for each in wanted.items_of("tolerations"):
        if each.text("key") not in tolerated:
            yield f"the template tolerates {each.text('key') or 'all taints'}"
    for container, made in _containers_paired_by_name(wanted, actual):
        requests = _effective_requests(made)
        for name, amount in _effective_requests(container).items():
            if name in requests and parse_quantity(str(amount)) < parse_quantity(str(requests[name])):
                yield f"the template requests {amount} {name}, not {requests[name]}"


def _image_differences(wanted: ManifestSection, actual: ManifestSection) -> Iterator[str]:
    """Yield how a Pod's images differ from its template's. Ignores registries and digests (webhooks)."""
    for pair in _containers_paired_by_name(wanted, actual):
        images = [each.text("image") for each in pair]
        if all(images) and "@" not in images[1] and len({each.rpartition("/")[2] for each in images}) > 1:
            yield f"the template has the image {images[0]}"


def _containers_paired_by_name(
    wanted: ManifestSection, actual: ManifestSection
) -> Iterator[tuple[ManifestSection, ManifestSection]]:
    for field in ("containers", "initContainers"):
        made = {each.text("name"): each for each in actual.items_of(field)}
        yield from (
            (each, made[name]) for each in wanted.items_of(field) if (name := each.text("name")) in made
        )


def _effective_requests(container: ManifestSection) -> Mapping[str, Any]:
    resources = container.at("resources")
    return {**resources.at("limits").fields, **resources.at("requests").fields}
