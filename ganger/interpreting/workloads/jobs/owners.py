"""The job that made an object, as far as the object's metadata shows it.

An owner reference names only the next owner. Where that was not read, a label or its name gives the one
above it, as the Pods of a Job name their JobSet.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.events.unchecked_names import sanitize_name, sanitize_owner_kind
from ganger.domain.kube.job_indexes import JOB_UID
from ganger.domain.state.stored_manifests import MIRROR
from ganger.interpreting.workloads.jobs.lasting_kinds import PER_NODE_KINDS
from ganger.interpreting.workloads.jobs.registry import READERS

TEMPLATE_HASH: Final = "pod-template-hash"
REVISION_HASH: Final = "controller-revision-hash"
VOLCANO_JOB: Final = "Job.batch.volcano.sh"

_KIND_WORD_OF_READER: Final = {
    reader: "vcjob" if reader.declared.name == VOLCANO_JOB else reader.declared.kind.singular
    for reader in READERS
}
_LABELS: Final = {
    word: reader.name_label for reader, word in _KIND_WORD_OF_READER.items() if reader.name_label
}
_SHORT: Final = {
    "ds": "daemonset",
    **{short: word for reader, word in _KIND_WORD_OF_READER.items() for short in reader.declared.kind.short},
}
KIND_WORDS: Final = frozenset({*_KIND_WORD_OF_READER.values(), *_SHORT.values()})
"""The well-known kinds of job, as `normalize_kind` gives them."""

_JOB_LABELS: Final = (*sorted(set(_LABELS.values())), JOB_UID, TEMPLATE_HASH)
_LABELLED_ABOVE: Final = {
    reader.labelled_child: (reader.declared.name, reader.name_label)
    for reader in READERS
    if reader.labelled_child
}
_NAMED_ABOVE: Final = tuple(
    (child, reader.declared.name, re.compile(pattern))
    for reader in READERS
    for child, pattern in reader.child_names
)


class OwnerRef(NamedTuple):
    """A reference to an owner in the same namespace. `qualified` is its kind, with its group if known."""

    qualified: str
    name: str
    uid: str = ""

    @property
    def kind(self) -> str:
        return self.qualified.partition(".")[0]


class OwnerMetadata(NamedTuple):
    """The `owners` of an object, its controller first, and those of its `labels` that name a job."""

    owners: tuple[OwnerRef, ...]
    labels: tuple[tuple[str, str], ...]
    belongs_to_node: bool = False
    """Whether the object is a DaemonSet Pod or a mirror Pod."""

    @classmethod
    def from_metadata(cls, metadata: Mapping[str, Any]) -> OwnerMetadata:
        """Read the owners and job labels in `metadata`. Ignore a Node as the owner of a mirror Pod."""
        labels = metadata.get("labels") or {}
        references = sorted(
            metadata.get("ownerReferences") or (), key=lambda each: not each.get("controller")
        )
        return cls(
            tuple(_parse_owner_reference(each) for each in references if each["kind"] != "Node"),
            tuple((key, labels[key]) for key in _JOB_LABELS if key in labels),
            is_daemon_or_mirror_pod(metadata),
        )

    def parent_by_labels(self, owner: OwnerRef) -> OwnerRef | None:
        """Infer the parent of an owner from the object's labels, such as a ReplicaSet's Deployment."""
        labels = dict(self.labels)
        if owner.kind == "ReplicaSet" and TEMPLATE_HASH in labels:
            return OwnerRef("Deployment.apps", owner.name.removesuffix(f"-{labels[TEMPLATE_HASH]}"))
        kind, label = _LABELLED_ABOVE.get(owner.kind, ("", ""))
        return OwnerRef(kind, sanitize_name(labels[label])) if label in labels else None

    def candidate_job_names(self, word: str) -> Iterator[str]:
        """Yield the names of the jobs of one kind that may have created the object.

        The kind is given as `normalize_kind` returns it, such as `pytorchjob`.
        """
        if (labelled := dict(self.labels).get(_LABELS.get(word, ""))) is not None:
            yield labelled
        for owner in self.owners:
            if owner.kind.lower() == ("job" if word == "vcjob" else word):
                yield owner.name
            elif word in ("deployment", "cronjob") or (word, owner.kind) == ("rayjob", "RayCluster"):
                above = (self.parent_by_labels(owner), *guess_parents_by_name(owner))
                yield from (each.name for each in above if each and each.kind.lower() == word)

    def has_job_named(self, name: str) -> bool:
        """Whether a job of any kind with this name may have made the object."""
        words = {*_LABELS, "cronjob", "deployment", *(owner.kind.lower() for owner in self.owners)}
        return any(name in self.candidate_job_names(word) for word in words)

    def job_subject(self, namespace: str) -> str | None:
        """Return the owning job as `Job/default/llama`; None if the object has no owner."""
        if not self.owners:
            return None
        owner = self.parent_by_labels(self.owners[0]) or self.owners[0]
        return f"{owner.kind}/{namespace}/{owner.name}"


def _parse_owner_reference(reference: Mapping[str, Any]) -> OwnerRef:
    kind, group = (
        sanitize_owner_kind(reference["kind"]),
        (reference.get("apiVersion") or "").rpartition("/")[0],
    )
    return OwnerRef(
        f"{kind}.{group}" if group else kind, sanitize_name(reference["name"]), reference.get("uid") or ""
    )


def guess_parents_by_name(owner: OwnerRef) -> Iterator[OwnerRef]:
    """Yield the possible owners of `owner`, to judge by its name."""
    for below, kind, pattern in _NAMED_ABOVE:
        if below == owner.kind and (found := pattern.fullmatch(owner.name)):
            yield OwnerRef(kind, found[1])


def owning_job_of(metadata: Mapping[str, Any]) -> str | None:
    """The job that made a Pod or a group, by its metadata alone: `Job/default/llama`."""
    maker = OwnerMetadata.from_metadata(metadata)
    return maker.job_subject(metadata["namespace"]) if maker.owners else None


def normalize_kind(text: str) -> str:
    """The kind that `text` means, such as `pytorchjob` for `PyTorchJobs`. Volcano's Job is `vcjob`."""
    word, _, group = text.lower().partition(".")
    word = _SHORT.get(word, word)
    word = f"{word[:-3]}y" if word.endswith("ies") else word
    word = word[:-1] if word.endswith("s") and not word.endswith("ss") else word
    return "vcjob" if word == "job" and group.endswith("volcano.sh") else word


def is_daemon_or_mirror_pod(metadata: Mapping[str, Any]) -> bool:
    """Return True for a DaemonSet Pod or a mirror Pod (recorded ones are recognized by a Node owner)."""
    owners = metadata.get("ownerReferences") or ()
    is_owned_per_node = any(each.get("kind") in PER_NODE_KINDS for each in owners)
    return is_owned_per_node or MIRROR in (metadata.get("annotations") or {})


def controller_reference(metadata: Mapping[str, Any]) -> Mapping[str, Any] | None:
    return next((each for each in metadata.get("ownerReferences") or () if each.get("controller")), None)
