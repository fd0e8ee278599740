"""What "the same answer" means, and how a dump is asked for its answer."""

import traceback
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import msgspec

from ganger.domain.errors import GangerError
from ganger.domain.findings.phrase import Ref
from ganger.domain.findings.shortage import Unit
from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.wording import count_noun
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.why.question import why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.listed_cluster import ListedCluster

if TYPE_CHECKING:
    from ganger.store.engine import Store


@dataclass(frozen=True, kw_only=True)
class Answer:
    """The core of what `why` says about a job. Two answers are the same if they are equal."""

    outlook: str = ""
    code: str = ""
    resource: str = ""
    needed: int = 0
    shortfall: int = 0
    unit: Unit = field(default=Unit.AMOUNT, compare=False)
    failure: str = ""
    """Why there is no answer: the message of an error, or the type and place of a crash."""
    wording: tuple[object, ...] = field(default=(), compare=False)
    """The words of the main cause, and the counts of the job's Pods."""
    problems: frozenset[str] = field(default=frozenset(), compare=False)
    """The codes and effects of all findings, and the objects that were not understood."""

    def __str__(self) -> str:
        shortage = self.resource and self._describe_shortage()
        return self.failure or ", ".join(filter(None, (self.outlook, self.code, shortage))) or "started"

    def _describe_shortage(self) -> str:
        if self.unit is Unit.PODS:
            return f"short of {self.resource} for {self.shortfall} of {count_noun(self.needed, 'Pod')}"
        if self.unit is Unit.NODES:
            return f"short of {self.resource} on {self.shortfall} of {count_noun(self.needed, 'needed node')}"
        scale = CPU if self.resource == "gpu" else self.resource  # KAI counts its `gpu` in thousandths, too
        shortfall, needed = format_amount_pair(scale, self.shortfall, self.needed)
        return f"short of {self.resource} by {shortfall} of {needed}"

    def reads_like(self, other: "Answer") -> bool:
        """Return True if this is the `other` answer in the same words, and with no further problem."""
        return self == other and self.wording == other.wording and self.problems <= other.problems


def answer_of(cluster: Cluster, job: Ref, position: int | None = None, now: int | None = None) -> Answer:
    """Ask `why`, without remedies. A crash is an answer, too; a GangerError is raised."""
    try:
        explanation = why_job(cluster, job, position=position, now=now)
    except GangerError:
        raise
    except Exception as error:  # noqa: BLE001 - the crash is what is reproduced
        return _answer_of_crash(error)
    answer = Answer(outlook=explanation.outlook or "", wording=(explanation.job,))
    if not explanation.findings:
        return answer
    main = explanation.findings[0]
    answer = replace(
        answer,
        code=main.code,
        wording=(explanation.job, main.summary, main.clauses),
        problems=frozenset(f"{each.code} {each.status}" for each in explanation.findings),
    )
    if not (shortage := main.shortage):
        return answer
    shortfall = shortage.needed - shortage.room
    return replace(
        answer, resource=shortage.resource, needed=shortage.needed, shortfall=shortfall, unit=shortage.unit
    )


def answer_of_dump(dump: Mapping[str, Any], job: Ref) -> Answer:
    """Return the answer that `why -f` gives for a file with `dump`, or its failure."""
    try:
        with open_dump(dump, job.kind) as (cluster, not_understood):
            answer = answer_of(cluster, job)
    except GangerError as error:
        return Answer(failure=str(error))
    except Exception as error:  # noqa: BLE001 - the crash is what is reproduced
        return _answer_of_crash(error)
    return replace(answer, problems=answer.problems | not_understood)


def _answer_of_crash(error: Exception) -> Answer:
    """Identify a crash by its type and line. Its message may have counts or names of unrelated objects."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    return Answer(failure=f"{type(error).__name__} in {Path(frame.f_code.co_filename).name}, line {line}")


@contextmanager
def open_dump(dump: Mapping[str, Any], asked_kind: str) -> Iterator[tuple[Cluster, set[str]]]:
    """Yield the cluster of a dump, and the subjects of the objects that were not understood."""
    with TemporaryDirectory(prefix="ganger-") as folder, ExitStack() as opened:

        def new_store() -> "Store":
            from ganger.store.engine import open_store

            return opened.enter_context(closing(open_store(f"{folder}/dump.db", create=True, durable=False)))

        path = Path(folder, "dump.json")
        path.write_bytes(msgspec.json.encode(dump))
        tally = ReadTally()
        source = opened.enter_context(open_file_source(path, "the dump", tally, asked_kind=asked_kind))
        clock = VirtualClock(0)
        cluster = ListedCluster(new_store, "dump", clock=clock)
        unread = write_sources_to_log(cluster, clock, [source], declarations=tally.declarations)
        yield cluster, {f"{each.kind}/{each.key}" for each in unread}
