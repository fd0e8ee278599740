"""The recorded kinds that belong to no job, and their samples.

Each file in `topics/` has `objects`, and the part of the `job` that depends on them. Its `spares` are not in
the cluster: a change can create them, or take their values. Objects of one name in two topics are merged.
"""

import json
from pathlib import Path
from typing import NamedTuple

import yaml

from ganger.domain.kube import kinds
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.interpreting.workloads.read_kinds.autoscaler_status import AUTOSCALER_STATUS
from ganger.interpreting.workloads.read_kinds.gang_queues import BIND_REQUEST
from ganger.interpreting.workloads.registry import READ_KINDS

RECORDED_KINDS = (*kinds.KINDS, *(each.kind for each in (*READ_KINDS, AUTOSCALER_STATUS)))
_KINDS_OF_JOBS = (
    *(kinds.POD, kinds.POD_GROUP, kinds.COMPOSITE_POD_GROUP, kinds.WORKLOAD),
    *(BIND_REQUEST.kind, kinds.VOLUME_ATTACHMENT),  # controllers make them for single Pods
    *(each.declared.kind for each in READERS),
)
"""The judge does not ask blame which kinds belong to jobs, or a wrong trait would hide a kind from both."""
SHARED_KINDS = sorted(
    each.qualified_name
    for each in RECORDED_KINDS
    if each not in _KINDS_OF_JOBS and adapter_for_kind(each.group, each.name) is None
)
JOB = "Job.batch"
TOPICS = {
    path.stem: yaml.safe_load(path.read_text())
    for path in sorted(Path(__file__).with_name("topics").glob("*.yaml"))
}
_SHARE_OF_OTHER_TOPICS = 0.2


class Samples(NamedTuple):
    job: dict
    objects: list[dict]
    spares: list[dict]


def kind_of(manifest):
    """Return the kind with its API group, such as `Job.batch`."""
    return f"{manifest['kind']}.{manifest['apiVersion'].rpartition('/')[0]}".removesuffix(".")


def key_of(manifest):
    metadata = manifest["metadata"]
    return "/".join(metadata[part] for part in ("namespace", "name") if part in metadata)


def copy_of(manifest):
    """Unlike `deepcopy`, this separates the parts that share an anchor of YAML."""
    return json.loads(json.dumps(manifest))


def merged(first, second):
    if not (isinstance(first, dict) and isinstance(second, dict)):
        return second
    return first | {name: merged(first.get(name), value) for name, value in second.items()}


def topics_with(kind):
    return [name for name, topic in TOPICS.items() if kind == JOB or kind in map(kind_of, topic["objects"])]


def draw_topics(random, kind):
    """Return topics that go together, of which at least one has a sample of `kind`."""
    assert topics_with(kind), f"{kind} has no sample in tests/support/twins/topics/"
    while True:
        names = {"nodes", *(name for name in TOPICS if random.random() < _SHARE_OF_OTHER_TOPICS)}
        names |= {needed for name in names for needed in TOPICS[name].get("needs", ())}
        excluded = {other for name in names for other in TOPICS[name].get("excludes", ())}
        if kind == JOB and runtime_in(names):
            continue
        if names.isdisjoint(excluded) and names.intersection(topics_with(kind)):
            return tuple(sorted(names))


def runtime_in(topics):
    """Return the `runtimeRef` of the topic that makes the job a TrainJob; None without such a topic."""
    return next(filter(None, (TOPICS[name].get("runtimeRef") for name in topics)), None)


def samples_of(topics):
    job = {}
    objects = {}
    spares = []
    for topic in map(TOPICS.get, sorted(topics, key=lambda name: name != "nodes")):
        job = merged(job, topic.get("job", {}))
        spares += topic.get("spares", ())
        for each in topic["objects"]:
            identity = kind_of(each), key_of(each)
            objects[identity] = merged(objects.get(identity), each)
    return Samples(job, list(objects.values()), spares)
