"""The story of a job and of a composite, in logs with more and more other jobs whose names contain theirs.

About half of the other jobs come before the one that is asked about. They end and are deleted. In both logs
that job is equally far from a snapshot: a story folds up to 1,000 events from there, whatever the log's size.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from benchmarks.harness import THE_COST, Row, median_ratio, sized
from benchmarks.workbench import scratch_store
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.excerpt import Excerpt
from ganger.store.engine import Store
from ganger.testing.manifests import Manifest, composite, group_with_pods, node, pod
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.running.observed import observed, refused

FEW: Final = sized(250, tiny=2)
MANY: Final = sized(2_500, tiny=4)
RUNS: Final = sized(9, tiny=1)
NO_GPU: Final = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."


def measure() -> list[Row]:
    with ExitStack() as stack:
        folder, store = (
            Path(stack.enter_context(TemporaryDirectory())),
            stack.enter_context(scratch_store(durable=False)),
        )
        few, many = (stack.enter_context(observed(folder, _job_changes(each))) for each in (FEW, MANY))
        small, large = (_cluster_with_trees(store, each) for each in (FEW, MANY))
        job, tree = "Job/default/train", "CompositePodGroup/default/rl"
        pairs = [
            (
                "P142",
                "a Job, with 2,500 Jobs named after it",
                "with 250",
                _story(many, job),
                _story(few, job),
            ),
            (
                "P143",
                "the same",
                "an equal Job with another name",
                _story(many, job),
                _story(many, "Job/default/other"),
            ),
            (
                "P144",
                "a composite, with 2,500 trees named after it",
                "with 250",
                _story(large, tree),
                _story(small, tree),
            ),
        ]
        return [
            Row(name, f"the story of {what}", reference, 1 / median_ratio(ours, other, RUNS), THE_COST)
            for name, what, reference, ours, other in pairs
        ]


def _story(cluster: Cluster, subject: str) -> Callable[[], object]:
    return lambda: build_story_page(Excerpt(cluster, Ref.parse(subject)))


def _names(asked: str, count: int, *more: str) -> list[str]:
    others = [f"{asked}-{number}" for number in range(count)]
    before = count // 400 * 200 + 150  # 200 Jobs have 2,000 events, and 200 trees 3,000
    return [*others[:before], asked, *more, *others[before:]]


def _job_changes(count: int) -> Iterator[dict[str, Any]]:
    """Each Job has two Pods, which are refused and then bound."""
    yield {"type": "ADDED", "object": node("n", gpu=8)}
    for minute, name in enumerate(_names("train", count, "other")):
        created = rfc3339(VIRTUAL_START_US + minute * 60 * SECOND)
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name}
        metadata = {"name": name, "namespace": "default", "uid": name, "creationTimestamp": created}
        pods = [pod(f"{name}-{suffix}", gpu=8, restartPolicy="Never") for suffix in ("bcdfg", "hjklm")]
        spec = {"parallelism": 2, "template": {"spec": pods[0]["spec"]}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
        for each in pods:
            each["metadata"] |= {
                "uid": each["metadata"]["name"],
                "ownerReferences": [owner],
                "creationTimestamp": created,
            }
        bound = [{**each, "spec": each["spec"] | {"nodeName": "n"}} for each in pods]
        waiting = map(partial(refused, message=NO_GPU), pods)
        steps = ("ADDED", [job, *pods]), ("MODIFIED", [*waiting, *bound]), ("DELETED", [*bound, job])
        yield from ({"type": change, "object": each} for change, objects in steps for each in objects)


def _cluster_with_trees(store: Store, count: int) -> Cluster:
    """Each tree waits for its second group, and then starts."""
    cluster = Cluster.open(store, f"trees-{count}", clock=(clock := VirtualClock(VIRTUAL_START_US)))
    cluster.apply([node("n")])
    worker = Worker(cluster)
    for name in _names("rl", count):
        first: list[Manifest] = [composite(name, 2), *group_with_pods(f"{name}-a", 1, [1], parent=name)]
        second = group_with_pods(f"{name}-b", 1, [1], parent=name)
        for manifests in (first, second):
            cluster.apply(manifests)
            worker.advance(clock, clock.now() + 10 * SECOND)
        made = (
            (find_kind(each["kind"]), f"default/{each['metadata']['name']}") for each in (*first, *second)
        )
        cluster.delete([(kind, key) for kind, key in made if kind][::-1], grace=0)
    return cluster
