"""A file of Kueue's objects, which replace those of the same name in a load."""

import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import yaml
from msgspec.structs import replace

from ganger.domain.admission import faults
from ganger.domain.admission.api_types.go_types import as_plain
from ganger.domain.admission.documents import Document, read_documents
from ganger.domain.log.envelope import canonical
from ganger.live.jobs.manifests import Section
from ganger.live.queues.kueue import queues
from ganger.live.read_kinds.kueue import KUEUE_GROUP, KUEUE_VERSIONS
from ganger.replay.planning.load import CannotPlan, Load, QueueChange
from ganger.replay.planning.queues.kueue_rules import rule_faults, schema_faults
from ganger.replay.planning.queues.limits import never_admitted

_READERS: Final = {
    "ClusterQueue": queues.read_cluster_queue,
    "Cohort": queues.read_cohort,
    "LocalQueue": queues.read_local_queue,
    "ResourceFlavor": queues.read_flavor,
}
_KINDS: Final = (*_READERS, "Namespace", "Configuration")


def without_queues(load: Load) -> Load:
    return replace(load, queues=(), fair_sharing=False)


def with_queues(load: Load, path: Path) -> Load:
    """`load` with the objects in `path` for its whole time. Raises CannotPlan or BadRequest for a bad file.

    A job that can never be admitted is a fault of the file, unless the load's own queues refuse it, too.
    Of Kueue's Configuration, only the presence of fair sharing counts.
    """
    if all(job.workload is None for job in load.jobs):
        raise CannotPlan(f"--queues {path} would change nothing: no job is in a queue of Kueue")
    file = _QueueFile(path)
    given = [QueueChange(load.begin_us, *key, canonical(each.value)) for key, each in file.objects.items()]
    kept = (each for each in load.queues if (each.kind, each.key) not in file.objects)
    changes = sorted((*kept, *given), key=lambda each: each.at_us)
    file.check_flavors({each.key for each in changes if each.kind == "ResourceFlavor" and each.manifest})
    fair_sharing = load.fair_sharing if file.fair_sharing is None else file.fair_sharing
    changed = replace(load, queues=tuple(changes), fair_sharing=fair_sharing)
    if hopeless := never_admitted(changed):
        file.check_jobs(load, {n: hopeless[n] for n in sorted(hopeless.keys() - never_admitted(load).keys())})
    return changed


class _QueueFile:
    """`objects` are valid, and by kind and key. `fair_sharing` is None without a Configuration."""

    def __init__(self, path: Path) -> None:
        try:
            self._text = path.read_bytes()
        except OSError as error:
            raise CannotPlan(f"--queues {path}: {error.strerror}") from error
        self._documents = [
            replace(each, value=as_plain(each.value)) for each in read_documents(self._text, str(path))
        ]
        if not self._documents:
            raise CannotPlan(f"no objects found in {path}")
        self.objects: dict[tuple[str, str], Document] = {}
        self.fair_sharing: bool | None = None
        for document in self._documents:
            try:
                self._add(document)
            except ValueError as error:
                raise self.refusal(document, str(error)) from error

    def check_flavors(self, known: set[str]) -> None:
        """Kueue takes a queue whose flavor does not exist, but admits nothing to it."""
        for document in self.objects.values():
            for group in Section(document.value).at("spec").each("resourceGroups"):
                for index, flavor in enumerate(group.each("flavors")):
                    if (name := flavor.text("name")) not in known:
                        field = f"spec.resourceGroups[{group.path[-1]}].flavors[{index}].name"
                        rule = "neither this file nor the store or trace has such a ResourceFlavor"
                        raise self.refusal(document, str(faults.not_found(field, name, rule)))

    def check_jobs(self, load: Load, hopeless: Mapping[int, str]) -> None:
        """Refuse the first of the jobs that are `hopeless`, at the object that its reason names."""
        for number, reason in hopeless.items():
            others = f" and {len(hopeless) - 1} more" if len(hopeless) > 1 else ""
            problem = f"the job {load.jobs[number].name}{others} can never be admitted: {reason}"
            named = (one for (kind, key), one in self.objects.items() if f"{kind} {key} " in f"{reason} ")
            document = next(named, self._documents[0])
            raise CannotPlan(f"{document.source}, line {self._line(document, '')}: {problem}")

    def refusal(self, document: Document, problem: str) -> CannotPlan:
        """`problem` can begin with the path of a field, whose line is then named."""
        metadata = document.value.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        what = f"{document.value.get('kind')} {name}: " if name else ""
        line = self._line(document, problem.partition(": ")[0])
        return CannotPlan(f"{document.source}, line {line}: {what}{problem}")

    def _add(self, document: Document) -> None:
        manifest = document.value
        kind, version = manifest.get("kind", ""), manifest.get("apiVersion", "")
        if kind not in _KINDS:
            raise ValueError(faults.not_supported("kind", kind, _KINDS))
        group = f"config.{KUEUE_GROUP}" if kind == "Configuration" else KUEUE_GROUP
        versions = ["v1"] if kind == "Namespace" else [f"{group}/{each}" for each in KUEUE_VERSIONS]
        if version not in versions:
            raise ValueError(faults.not_supported("apiVersion", version, versions))
        if kind == "Configuration":
            self.fair_sharing = _shares_fairly(manifest)
            return
        for fault in schema_faults(manifest):
            raise ValueError(fault)
        metadata, key = manifest["metadata"], manifest["metadata"]["name"]
        if kind == "LocalQueue":
            key = f"{metadata.setdefault('namespace', 'default')}/{key}"
        queues.labels_in(Section(manifest).at("metadata", "labels"))
        if kind in _READERS:
            _READERS[kind](Section(manifest))
        for fault in rule_faults(kind, manifest.get("spec", {})):
            raise ValueError(fault)
        if self.objects.setdefault((kind, key), document) is not document:
            raise ValueError(faults.duplicate("metadata.name", key))

    def _line(self, document: Document, field: str) -> int:
        """That of `field`, or of the nearest field above it that is there."""
        line, neighbours = document.line, [each for each in self._documents if each.index == document.index]
        with suppress(yaml.YAMLError, LookupError):  # also JSON that is no YAML has the line of its document
            node = list(yaml.compose_all(self._text.replace(b"\t", b" "), yaml.SafeLoader))[
                document.index - 1
            ]
            steps = re.findall(r"\w+", field)
            if any(key.value == "items" for key, _ in node.value):
                steps = ["items", str([each is document for each in neighbours].index(True)), *steps]
            for step in steps:
                if isinstance(node, yaml.MappingNode):
                    start, node = {key.value: (key, value) for key, value in node.value}[step]
                elif isinstance(node, yaml.SequenceNode) and step.isdigit():
                    start = node = node.value[int(step)]
                else:
                    break
                line = start.start_mark.line + 1
        return line


def _shares_fairly(configuration: Mapping[str, Any]) -> bool:
    """v1beta1 has a switch. In v1beta2, the presence of the field is enough."""
    sharing = Section(configuration).at("fairSharing").fields
    is_old = configuration["apiVersion"].endswith("v1beta1")
    return sharing.get("enable") is True if is_old else "fairSharing" in configuration
