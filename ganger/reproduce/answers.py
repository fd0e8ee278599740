"""Asks a dump for the answer of `why`."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import msgspec

from ganger.domain.errors import GangerError
from ganger.domain.kube.phrase import Ref
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.why.case.case import Case
from ganger.why.comparing.same_answer import Answer, answer_of, answer_of_crash
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster_view import ClusterView
from ganger.worker.listed_cluster import ListedCluster


def answer_of_dump(dump: Mapping[str, Any], job: Ref) -> Answer:
    """Return the answer that `why -f` gives for a file with `dump`, or its failure."""
    try:
        with open_dump(dump, job.kind) as (cluster, not_understood):
            answer = answer_of(Case(cluster, cluster.state.fork(share_pods=False), cluster.clock.now(), job))
    except GangerError as error:
        return Answer(failure=str(error))
    except Exception as error:  # noqa: BLE001 - the crash is what is reproduced
        return answer_of_crash(error)
    return replace(answer, problems=answer.problems | not_understood)


@contextmanager
def open_dump(dump: Mapping[str, Any], asked_kind: str) -> Iterator[tuple[ClusterView, set[str]]]:
    """Yield the cluster of a dump, and the subjects of the objects that were not understood."""
    with TemporaryDirectory(prefix="ganger-") as folder:
        path = Path(folder, "dump.json")
        path.write_bytes(msgspec.json.encode(dump))
        tally, clock = ReadTally(), VirtualClock(0)
        cluster = ListedCluster("dump", clock=clock)
        with open_file_source(path, "the dump", tally, asked_kind=asked_kind) as source:
            unread = write_sources_to_log(cluster, clock, [source], declarations=tally.declarations)
            yield cluster, {f"{each.kind}/{each.key}" for each in unread}
