"""The sets of queues of `--queues`: files of Kueue's objects, which replace those of a load."""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final

import msgspec
import yaml
from msgspec.structs import replace

from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.wording import count_noun, first_few
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.go_types import to_plain_json
from ganger.interpreting.admission.documents import Document, read_documents
from ganger.interpreting.quota.objects import QuotaObjects
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, fault_of, field_value_error
from ganger.interpreting.workloads.queues.kueue.rules import kueue_object_faults
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_GROUP, KUEUE_VERSIONS
from ganger.plan.load import CannotPlan, KueueChange, Load
from ganger.plan.queues.configuration import KueueConfiguration
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.limits import InadmissibleReason, inadmissible_job_reasons
from ganger.plan.queues.objects import cluster_queue_and_blockers, quota_objects_over_time

_KINDS: Final = ("ClusterQueue", "Cohort", "LocalQueue", "ResourceFlavor", "Namespace", "Configuration")
_CONFIG_GROUP: Final = f"config.{KUEUE_GROUP}"
_SKIPPED_KINDS: Final = {
    "AdmissionCheck": "checks pass at once",
    "MultiKueueCluster": "a run has one cluster",
    "MultiKueueConfig": "a run has one cluster",
    "ProvisioningRequestConfig": "a run has no autoscaler",
    "Topology": "the scheduler places the Pods",
    "Workload": "jobs come from the store or trace",
    "WorkloadPriorityClass": "jobs keep their priorities",
}
"""Kueue's other kinds, and why a run does not need them. Source: Kueue 0.19, config/components/crd/bases."""


def without_queues(load: Load) -> Load:
    return replace(load, queues=(), fair_sharing=False)


def with_queues_from_file(load: Load, path: Path) -> tuple[Load, list[str]]:
    """Return `load` with the Kueue objects in `path` applied from the start, and notes on skipped input.

    Raises CannotPlan or BadRequest for an invalid file. A file is also rejected if it newly makes a job
    inadmissible, or leaves it only flavors without nodes.
    """
    if all(job.workload is None for job in load.jobs):
        raise CannotPlan(f"--queues {path} would change nothing: no job is in a queue of Kueue")
    file = _QueueFile(path)
    given = [
        KueueChange(load.begin_us, *key, canonical_json(each.value)) for key, each in file.objects.items()
    ]
    kept = (each for each in load.queues if (each.kind, each.key) not in file.objects)
    changes = sorted((*kept, *given), key=lambda each: each.at_us)
    file.require_known_flavors(
        {each.key for each in changes if each.kind == "ResourceFlavor" and each.manifest}
    )
    changed = replace(load, queues=tuple(changes))
    if file.configuration is not None:
        changed = file.configuration.apply_to_load(changed)
    if hopeless := inadmissible_job_reasons(changed):
        file.reject_inadmissible_jobs(
            load, {n: hopeless[n] for n in sorted(hopeless.keys() - inadmissible_job_reasons(load).keys())}
        )
    if (stranded := first_job_with_nodeless_flavors(changed)) and not first_job_with_nodeless_flavors(load):
        number, flavor, reason = stranded
        place = file.location_of(("ResourceFlavor", flavor), "spec.nodeLabels")
        raise CannotPlan(f"{place}: the job {load.jobs[number].name} can never start: {reason}")
    return changed, list(file.skipped_input_notes())


class _QueueFile:
    """The validated objects of one `--queues` path, by kind and key."""

    def __init__(self, path: Path) -> None:
        self._read = QueueDocuments(path)
        self.objects: dict[tuple[str, str], Document] = {}
        self.configuration: KueueConfiguration | None = None
        self._configured_by: Document | None = None
        self._skipped = Counter[str]()
        for document in self._read.documents:
            try:
                self._validate_and_add(document)
            except ValueError as error:
                raise self.document_error(document, str(error), fault_of(error, "").field) from error
        if not self.objects and self.configuration is None:
            kinds = f"{', '.join(_KINDS[:-1])} or {_KINDS[-1]}"
            raise CannotPlan(f"--queues {path} has no {kinds}, only {self._describe_skipped_kinds()}")

    def skipped_input_notes(self) -> Iterator[str]:
        if self._skipped:
            yield f"skipped {self._describe_skipped_kinds()}"
        if self._read.unread:
            yield f"skipped files that are not manifests: {first_few(self._read.unread)}"
        yield from self.configuration.ignored_field_notes() if self.configuration else ()

    def require_known_flavors(self, flavor_names: set[str]) -> None:
        """Reject a queue whose flavor does not exist. Kueue accepts it, but admits nothing to it."""
        for document in self.objects.values():
            for group in ManifestSection(document.value).at("spec").items_of("resourceGroups"):
                for index, flavor in enumerate(group.items_of("flavors")):
                    if (name := flavor.text("name")) not in flavor_names:
                        field = f"spec.resourceGroups[{group.path[-1]}].flavors[{index}].name"
                        rule = "neither this file nor the store or trace has such a ResourceFlavor; "
                        rule += "if another file has it, give the folder of both"
                        raise self.document_error(document, str(faults.not_found(field, name, rule)), field)

    def reject_inadmissible_jobs(self, load: Load, hopeless: Mapping[int, InadmissibleReason]) -> None:
        """Raise CannotPlan for the first job that can never be admitted, citing the file and line."""
        for number, reason in hopeless.items():
            others = f" and {len(hopeless) - 1} more" if len(hopeless) > 1 else ""
            problem = f"the job {load.jobs[number].name}{others} can never be admitted: {reason.text}"
            if reason.is_uncovered_resource:
                problem += "; add a quota, or a Configuration with resources.excludeResourcePrefixes"
            raise CannotPlan(f"{self.location_of(reason.about)}: {problem}")

    def location_of(self, key: tuple[str, str], field: str = "") -> str:
        """Return file and line of the object with this kind and key, or else of the first document."""
        return self._read.location_of(self.objects.get(key, self._read.documents[0]), field)

    def document_error(self, document: Document, problem: str, field: str) -> CannotPlan:
        """Build a CannotPlan with the file and line of `field`, or of the document if `field` is empty."""
        metadata = document.value.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        what = f"{document.value.get('kind')} {name}: " if name else ""
        return CannotPlan(f"{self._read.location_of(document, field)}: {what}{problem}")

    def _validate_and_add(self, document: Document) -> None:
        manifest = document.value
        kind, version = str(manifest.get("kind", "")), manifest.get("apiVersion", "")
        group = str(version).rpartition("/")[0]
        # Other projects have kinds of these names, too. Without a group, it is Kueue's with a wrong version.
        is_ours = group in (KUEUE_GROUP, _CONFIG_GROUP) or (
            kind in _KINDS and (not group or "kueue" in group)
        )
        if kind in _SKIPPED_KINDS or not is_ours:
            self._skipped[kind] += 1
            return
        if kind not in _KINDS:
            raise ValueError(faults.not_supported("kind", kind, (*_KINDS, *_SKIPPED_KINDS)))
        group = _CONFIG_GROUP if kind == "Configuration" else KUEUE_GROUP
        versions = ["v1"] if kind == "Namespace" else [f"{group}/{each}" for each in KUEUE_VERSIONS]
        if version not in versions:
            raise ValueError(faults.not_supported("apiVersion", version, versions))
        if kind == "Configuration":
            first = self._configured_by = self._configured_by or document
            if first.value != manifest:
                raise ValueError(
                    f"there is another Configuration in {self._read.location_of(first)}; Kueue has only one"
                )
            self.configuration = KueueConfiguration(manifest)
            return
        for fault in kueue_object_faults(manifest):
            raise ValueError(fault)
        metadata, key = manifest["metadata"], manifest["metadata"]["name"]
        if kind == "LocalQueue":
            key = f"{metadata.setdefault('namespace', 'default')}/{key}"
        first = self.objects.setdefault((kind, key), document)
        if _spec_and_labels(first) != _spec_and_labels(document):
            fault = faults.duplicate("metadata.name", key)
            other = self._read.location_of(first)
            raise field_value_error(fault.field, f"{fault.message}: it differs in {other}")

    def _describe_skipped_kinds(self) -> str:
        return ", ".join(
            (f"{count} {kind}" if kind else f"{count_noun(count, 'document')} without a kind")
            + (f" ({_SKIPPED_KINDS[kind]})" if kind in _SKIPPED_KINDS else "")
            for kind, count in sorted(self._skipped.items())
        )


def _spec_and_labels(document: Document) -> object:
    """Return an object's spec and labels, which must be equal if it is defined twice."""
    return document.value.get("spec", {}), document.value["metadata"].get("labels", {})


# The documents in the file or folder of `--queues`, and the line of each of their fields.


_SUFFIXES: Final = (".yaml", ".yml", ".json")
_KUEUE_API_VERSION: Final = re.compile(
    rf"""apiVersion["']?:\s*["']?(config\.)?{re.escape(KUEUE_GROUP)}/""".encode()
)
_EMBEDDING_FIELDS: Final = ("data", "managerConfig")
"""The fields in which a ConfigMap, and the values of Kueue's Helm chart, have the Configuration as text."""


class QueueDocuments:
    """The manifests in a `--queues` file or folder, in order, with an embedded Configuration extracted.

    `unread` lists the folder's files that were skipped: unparsable, and without a Kueue apiVersion.
    """

    def __init__(self, path: Path) -> None:
        self.documents: list[Document] = []
        self.unread: list[str] = []
        self._texts: dict[str, bytes] = {}
        try:
            for file in _manifest_files_in(path) if path.is_dir() else [path]:
                text = file.read_bytes()
                try:
                    self.documents += [
                        one
                        for each in self._parse_documents(text, str(file))
                        for one in self._extract_embedded_config(each)
                    ]
                except BadRequest:
                    if file == path or _KUEUE_API_VERSION.search(text):
                        raise
                    self.unread.append(str(file.relative_to(path)))
        except OSError as error:
            raise CannotPlan(f"--queues {error.filename or path}: {error.strerror}") from error
        if not self.documents:
            raise CannotPlan(f"no objects found in {path}")

    def location_of(self, document: Document, field: str = "") -> str:
        """Return `FILE, line N` for a document's `field`, or for its nearest parent if it is absent."""
        line, text = document.line, self._texts[document.source].replace(b"\t", b" ")
        here = document.source, document.index
        neighbours = [each is document for each in self.documents if (each.source, each.index) == here]
        with suppress(yaml.YAMLError, LookupError):  # also JSON that is no YAML has the line of its document
            node = list(yaml.compose_all(text, yaml.SafeLoader))[document.index - 1]
            steps = re.findall(r"\w+", field)
            if any(key.value == "items" for key, _ in node.value):
                steps = ["items", str(neighbours.index(True)), *steps]
            for step in steps:
                if isinstance(node, yaml.MappingNode):
                    start, node = {key.value: (key, value) for key, value in node.value}[step]
                elif isinstance(node, yaml.SequenceNode) and step.isdigit():
                    start = node = node.value[int(step)]
                else:
                    break
                line = start.start_mark.line + 1
        return f"{document.source}, line {line}"

    def _parse_documents(self, text: bytes, source: str) -> list[Document]:
        self._texts[source] = text
        return [replace(each, value=to_plain_json(each.value)) for each in read_documents(text, source)]

    def _extract_embedded_config(self, document: Document) -> list[Document]:
        inner: list[Document] = []
        for field in _EMBEDDING_FIELDS if document.value.get("kind") in ("ConfigMap", None) else ():
            texts = document.value.get(field)
            for key, text in texts.items() if isinstance(texts, dict) else ():
                if isinstance(text, str) and _KUEUE_API_VERSION.search(text.encode()):
                    inner += self._parse_documents(
                        text.encode(), f"{document.source}, line {document.line}, {field}.{key}"
                    )
        return inner or [document]


def _manifest_files_in(folder: Path) -> Iterator[Path]:
    """Yield the YAML and JSON files in `folder` and its subfolders, except hidden ones."""
    for file in sorted(folder.rglob("*")):
        is_hidden = any(part.startswith(".") for part in file.relative_to(folder).parts)
        if file.suffix.lower() in _SUFFIXES and not is_hidden and not file.is_dir():
            yield file


# The sets of queues that a plan compares: their names, and what a user must know of each.


RECORDED_QUEUES: Final = "recorded"
_NO_QUEUES: Final = "none"


def recorded_queue_set_name(load: Load) -> str | None:
    """Return `recorded` if the load has queues, else None."""
    return RECORDED_QUEUES if load.queues else None


def loads_by_queue_set(
    load: Load, queue_sets: Sequence[str], note: Callable[[str], None]
) -> dict[str | None, Load]:
    """Return the load under each `--queues` value: a path, "none" or "recorded".

    The key is the file's name, or its path if the name is ambiguous. The key None means no queues.
    """
    taken = Counter([_NO_QUEUES, RECORDED_QUEUES, *(Path(each).name for each in set(queue_sets))])
    loads: dict[str | None, Load] = {}
    of_files: dict[str | None, list[str]] = {}
    for each in dict.fromkeys(queue_sets):
        if each == _NO_QUEUES:
            loads[None] = without_queues(load)
        elif each == RECORDED_QUEUES:
            loads[recorded_queue_set_name(load)] = load
        else:
            name = (Path(each).name if taken[Path(each).name] == 1 else "") or each
            loads[name], of_files[name] = with_queues_from_file(load, Path(each))
    for label, changed in loads.items():
        for sentence in chain(
            of_files.get(label, ()), _queue_set_warnings(changed, load) if changed.queues else ()
        ):
            note(f"queues {label}: {sentence}")
    return {label: match_flavors_to_generated_nodes(changed) for label, changed in loads.items()}


def _queue_set_warnings(load: Load, recorded: Load) -> Iterator[str]:
    hopeless = inadmissible_job_reasons(load)
    for reason, count in Counter(hopeless.values()).items():
        job = next(load.jobs[number].name for number in hopeless if hopeless[number] == reason)
        yield f"{count_noun(count, 'job')} can never start, such as {job}: {reason.text}"
    yield from nodeless_flavor_notes(load)
    if load is recorded:
        return
    *_, (_, objects) = quota_objects_over_time(load)
    if outside := sum(job.workload is None and not job.is_already_running for job in load.jobs):
        yield f"quotas do not apply to {count_noun(outside, 'job')} without a queue"
    # A new ClusterQueue that is empty is often a misspelled one.
    used = {job.queue for job in load.jobs} | {each.cluster_queue for each in objects.local_queues.values()}
    used |= {each.key for each in recorded.queues if each.kind == "ClusterQueue"}
    if unused := objects.cluster_queues.keys() - used:
        yield f"no job is in the new ClusterQueue {first_few(sorted(unused))}"
    weights = {each.weight for each in objects.cluster_queues.values()} | {
        each.weight for each in objects.cohorts.values()
    }
    if weights - {1} and not load.fair_sharing:
        yield "weights have no effect without fair sharing: add a Configuration with fairSharing to the file"


# Which nodes have the nodeLabels of a flavor. An admitted job runs only on those nodes.


def match_flavors_to_generated_nodes(load: Load) -> Load:
    """Return `load` so that the nodes generated by `--node` belong to every flavor.

    The flavors lose their labels, since one node cannot have two values of one label.
    """

    def without_node_labels(change: KueueChange) -> KueueChange:
        if change.kind != "ResourceFlavor" or change.manifest is None:
            return change
        manifest = msgspec.json.decode(change.manifest)
        (manifest.get("spec") or {}).pop("nodeLabels", None)
        return replace(change, manifest=canonical_json(manifest))

    return replace(load, queues=tuple(map(without_node_labels, load.queues))) if load.has_made_nodes else load


def nodeless_flavor_notes(load: Load) -> Iterator[str]:
    *_, (_, objects) = quota_objects_over_time(load)
    lacking = _flavors_without_nodes(load, objects)
    if lacking and load.has_made_nodes:
        yield f"the nodes of --node get the nodeLabels of ResourceFlavor {first_few(lacking.values())}"
    elif lacking:
        yield f"{_no_node_message(lacking)}; a job that is admitted there never starts"


def first_job_with_nodeless_flavors(load: Load) -> tuple[int, str, str] | None:
    """Return (index, flavor, reason) for the first job whose flavors all match no node; else None."""
    jobs = QueuedJobs(load)
    objects = jobs.versions[-1][1]
    if load.has_made_nodes or not (lacking := _flavors_without_nodes(load, objects)):
        return None
    tree = QuotaTree(objects)
    for number, job in enumerate(load.jobs):
        if job.workload is None or job.is_already_running:
            continue
        queue, _ = cluster_queue_and_blockers(tree, workload := jobs.workload_of(job, number))
        asked = {name for pods in workload.pod_sets for name, amount in pods.requests.items() if amount}
        for group in queue.groups if queue else ():
            if asked.intersection(group.resources) and lacking.keys() >= set(group.flavors):
                return (
                    number,
                    group.flavors[0],
                    _no_node_message({name: lacking[name] for name in group.flavors}),
                )
    return None


def _flavors_without_nodes(load: Load, objects: QuotaObjects) -> dict[str, str]:
    """Map each flavor that a queue uses but no node matches to a text with its name and labels."""
    used = {
        name for queue in objects.cluster_queues.values() for each in queue.groups for name in each.flavors
    }
    wanted = {
        name: each.node_labels for name, each in objects.flavors.items() if name in used and each.node_labels
    }
    nodes = [
        msgspec.json.decode(each.manifest)["metadata"].get("labels") or {} for each in load.nodes if wanted
    ]
    return {
        name: f"{name} ({', '.join(f'{key}={value}' for key, value in labels.items())})"
        for name, labels in wanted.items()
        if not any(labels.items() <= has.items() for has in nodes)
    }


def _no_node_message(flavors: Mapping[str, str]) -> str:
    return f"no node has the nodeLabels of ResourceFlavor {first_few(flavors.values())}"
