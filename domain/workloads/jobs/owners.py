"""What the metadata of an object says of the job that made it.

An owner reference names only the next owner. Where that was not read, a label or its name tells the one
above it, as the Pods of a Job name their JobSet.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.log.unchecked_names import as_name, as_owner_kind

JOB_NAME: Final = "batch.kubernetes.io/job-name"
JOB_UID: Final = "batch.kubernetes.io/controller-uid"
JOB_SET_NAME: Final = "jobset.sigs.k8s.io/jobset-name"
LEADER_WORKER_SET_NAME: Final = "leaderworkerset.sigs.k8s.io/name"
RAY_CLUSTER_NAME: Final = "ray.io/cluster"
SPARK_NAME: Final = "sparkoperator.k8s.io/app-name"
TRAINING_JOB_NAME: Final = "training.kubeflow.org/job-name"
VOLCANO_JOB_NAME: Final = "volcano.sh/job-name"
_RAY_ORIGIN: Final = "ray.io/originated-from-cr-name"
TEMPLATE_HASH: Final = "pod-template-hash"

LABELS: Final[Mapping[str, str]] = {
    "jaxjob": TRAINING_JOB_NAME,
    "job": JOB_NAME,
    "jobset": JOB_SET_NAME,
    "leaderworkerset": LEADER_WORKER_SET_NAME,
    "mpijob": TRAINING_JOB_NAME,
    "paddlejob": TRAINING_JOB_NAME,
    "pytorchjob": TRAINING_JOB_NAME,
    "raycluster": RAY_CLUSTER_NAME,
    "rayjob": _RAY_ORIGIN,
    "rayservice": _RAY_ORIGIN,
    "sparkapplication": SPARK_NAME,
    "tfjob": TRAINING_JOB_NAME,
    "trainjob": JOB_SET_NAME,
    "vcjob": VOLCANO_JOB_NAME,
    "xgboostjob": TRAINING_JOB_NAME,
}
"""The label by which Pods name a job that need not own them directly, by the word for its kind."""

_SHORT: Final[Mapping[str, str]] = {
    "cj": "cronjob",
    "deploy": "deployment",
    "ds": "daemonset",
    "lws": "leaderworkerset",
    "rs": "replicaset",
    "sparkapp": "sparkapplication",
    "sts": "statefulset",
    "vj": "vcjob",
    "wf": "workflow",
}
KIND_WORDS: Final = frozenset({*LABELS, *_SHORT.values(), "appwrapper"})
"""The well-known kinds of job, as `kind_word` gives them."""

VOLCANO_JOB: Final = "Job.batch.volcano.sh"

_TELLING: Final = (*sorted(set(LABELS.values())), JOB_UID, TEMPLATE_HASH)
_LABELLED_ABOVE: Final = {
    "Job": ("JobSet.jobset.x-k8s.io", JOB_SET_NAME),
    "RayCluster": ("RayJob.ray.io", _RAY_ORIGIN),
    "StatefulSet": ("LeaderWorkerSet.leaderworkerset.x-k8s.io", LEADER_WORKER_SET_NAME),
}
_JOB_OF_CRON_JOB: Final = re.compile(r"(.+)-\d{8,}")
"""A CronJob adds the minute for which it makes a Job to its own name, counted from 1970."""
_NAMED_ABOVE: Final = (
    ("Job", "CronJob.batch", _JOB_OF_CRON_JOB),
    ("Job", "MPIJob.kubeflow.org", re.compile(r"(.+)-launcher")),
    ("Job", "RayJob.ray.io", re.compile(r"(.+)")),
    ("JobSet", "TrainJob.trainer.kubeflow.org", re.compile(r"(.+)")),
    ("RayCluster", "RayJob.ray.io", re.compile(r"(.+?)(?:-raycluster)?-[a-z0-9]{5}")),
)
"""A kind, a kind that makes it, and how the name of the latter is in that of the former."""


class Owner(NamedTuple):
    """An object in the namespace of what it owns. `qualified` is its kind, with the API group if known."""

    qualified: str
    name: str
    uid: str = ""

    @property
    def kind(self) -> str:
        return self.qualified.partition(".")[0]


class Maker(NamedTuple):
    """The `owners` of an object, its controller first, and those of its `labels` that name a job."""

    owners: tuple[Owner, ...]
    labels: tuple[tuple[str, str], ...]

    @classmethod
    def of(cls, metadata: Mapping[str, Any]) -> "Maker":
        """A node is no owner: it only mirrors its static Pods."""
        labels = metadata.get("labels") or {}
        references = sorted(
            metadata.get("ownerReferences") or (), key=lambda each: not each.get("controller")
        )
        return cls(
            tuple(_owner(each) for each in references if each["kind"] != "Node"),
            tuple((key, labels[key]) for key in _TELLING if key in labels),
        )

    def above(self, owner: Owner) -> Owner | None:
        """What has made `owner`, if the labels say so."""
        labels = dict(self.labels)
        if owner.kind == "ReplicaSet" and TEMPLATE_HASH in labels:
            return Owner("Deployment.apps", owner.name.removesuffix(f"-{labels[TEMPLATE_HASH]}"))
        kind, label = _LABELLED_ABOVE.get(owner.kind, ("", ""))
        return Owner(kind, as_name(labels[label])) if label in labels else None

    def names(self, word: str) -> Iterator[str]:
        """The names of the jobs of one kind that may have made the object. `word` is from `kind_word`."""
        if (labelled := dict(self.labels).get(LABELS.get(word, ""))) is not None:
            yield labelled
        for owner in self.owners:
            if owner.kind.lower() == ("job" if word == "vcjob" else word):
                yield owner.name
            elif word in ("deployment", "cronjob") or (word, owner.kind) == ("rayjob", "RayCluster"):
                above = (self.above(owner), *named_above(owner))
                yield from (each.name for each in above if each and each.kind.lower() == word)

    def has_name(self, name: str) -> bool:
        """Whether a job of any kind with this name may have made the object."""
        words = {*LABELS, "cronjob", "deployment", *(owner.kind.lower() for owner in self.owners)}
        return any(name in self.names(word) for word in words)

    def subject(self, namespace: str) -> str | None:
        """The job as people know it: `Job/default/llama`. None if nothing owns the object."""
        if not self.owners:
            return None
        owner = self.above(self.owners[0]) or self.owners[0]
        return f"{owner.kind}/{namespace}/{owner.name}"


def _owner(reference: Mapping[str, Any]) -> Owner:
    kind, group = as_owner_kind(reference["kind"]), (reference.get("apiVersion") or "").rpartition("/")[0]
    return Owner(f"{kind}.{group}" if group else kind, as_name(reference["name"]), reference.get("uid") or "")


def named_above(owner: Owner) -> Iterator[Owner]:
    """What may have made `owner`, to judge by its name."""
    for below, kind, pattern in _NAMED_ABOVE:
        if below == owner.kind and (found := pattern.fullmatch(owner.name)):
            yield Owner(kind, found[1])


def owner_of(metadata: Mapping[str, Any]) -> str | None:
    """The job that made a Pod or a group, by its metadata alone: `Job/default/llama`."""
    maker = Maker.of(metadata)
    return maker.subject(metadata["namespace"]) if maker.owners else None


def kind_word(text: str) -> str:
    """The kind that `text` means, such as `pytorchjob` for `PyTorchJobs`. Volcano's Job is `vcjob`."""
    word, _, group = text.lower().partition(".")
    word = _SHORT.get(word, word)
    word = f"{word[:-3]}y" if word.endswith("ies") else word
    word = word[:-1] if word.endswith("s") and not word.endswith("ss") else word
    return "vcjob" if word == "job" and group.endswith("volcano.sh") else word
