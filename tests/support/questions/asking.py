"""A job among objects that were listed from a cluster: its Case, its findings, and the answer of `why`."""

import gzip
import json
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.snapshots.codec import copy_state
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.testing.memory_cluster import MemoryCluster
from ganger.why.answer.explanation import Explanation
from ganger.why.case.case import Case
from ganger.why.question import why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import Manifest
from support.paths import DATA, REPO
from support.running.observed import added, observed

REPORTS = DATA / "saved_clusters" / "reports"
STOPPED_JOBS = DATA / "saved_clusters" / "stopped_jobs"
NAMED = DATA / "saved_clusters" / "quota" / "named"


def report(name: str, folder: Path = REPORTS) -> list[Manifest]:
    """The objects of a report in `folder`, to be changed by a test."""
    return json.loads(gzip.decompress((folder / name / "cluster.json.gz").read_bytes()))["items"]


def preempted_job() -> list[Manifest]:
    """Return a cluster in which Kueue has preempted Job nlp/train for Job nlp/hot."""
    return json.loads((REPO / "examples" / "clusters" / "preempted.json").read_text())["items"]


@contextmanager
def case_of(objects: Iterable[Manifest], subject: str) -> Iterator[Case]:
    """The Case of `subject`, such as `Job/team/train`, at the time of the newest object."""
    with TemporaryDirectory() as folder, observed(Path(folder), added(*objects), listed=True) as cluster:
        yield Case(cluster, copy_state(cluster.state), cluster.state.at, Ref.parse(subject))


def answer(objects: Iterable[Manifest], subject: str, *, forks: int = 0) -> Explanation:
    """Return the answer of `why` for `subject`. Remedies are tested if there are `forks` for that."""
    with case_of(objects, subject) as case:
        return why_job(case.cluster, case.ref, now=case.now, budget=SearchBudget(forks) if forks else None)


def codes(told: Explanation) -> list[tuple[str, str]]:
    """Code and status of each finding, the headline first."""
    return [(finding.code, finding.status.value) for finding in told.findings]


def named_case(name: str) -> list[Manifest]:
    """The objects of a folder of `NAMED`, when Kueue had come to rest."""
    return json.loads(gzip.decompress((NAMED / name / "after.json.gz").read_bytes()))["items"]


def in_log(memory: MemoryCluster, log: LogReader) -> Cluster:
    """The cluster in `memory` at its time, in the empty `log`."""
    log = EventLog(log.store, log.stream)
    for first, end in pairwise([*memory.batches, len(memory.events) + 1]):
        events = memory.events[first - 1 : end - 1]
        log.append([encode_event_for_append(each.payload, actor="test") for each in events], at=events[0].at)
    return Cluster.open(log.store, log.stream, clock=VirtualClock(memory.now))
