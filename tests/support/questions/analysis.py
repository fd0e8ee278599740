"""The first step of `why` alone, for tests of `ganger/explaining/`. The checks replace its words."""

from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Audience
from ganger.store.branch import Branch
from ganger.testing.memory_log import MemoryLog
from ganger.why.answer.conclusions import Conclusions, build_explanation
from ganger.why.answer.explanation import Explanation
from ganger.why.case.past_cluster import PastCluster
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.listed_cluster import ListedLog
from ganger.worker.object_views import record_of


def analysis_of(log: MemoryLog, subject: str) -> Explanation:
    """Return the scheduler's view of `subject`, such as `Pod/default/a`, on the log's own State."""
    kind, _, key = subject.partition("/")
    in_memory = Branch(ListedLog("test"), 0)
    with in_memory.transaction() as transaction:
        for batch in log.encode_batches():
            transaction.append(batch)
    cluster = Cluster(in_memory, None, clock=VirtualClock(log.now), is_lazy=True)
    past = PastCluster(cluster, log.state, log.now)
    analysis = past.analyze_object(kind_named(kind), record_of(log.state, kind, key))
    return build_explanation(Conclusions.from_analysis(analysis), Audience())
