"""The figures and the holders of a lack of quota agree with arithmetic on the jobs."""

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.quota_shortage import QuotaHolder, QuotaRow, deciding_rows
from ganger.interpreting.findings.shortage import Horizon
from ganger.why.checks.runner import findings_of
from support.objects.busy_clusters import TEAMS, BusyCluster
from support.questions.asking import case_of

GPU = "nvidia.com/gpu"


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("seed", [1, 2, 3, 20])
def test_kueue_rows_have_the_need_the_room_and_the_holders(seed):
    cluster = BusyCluster(seed, waiting=6, kueue=True)
    rows = []
    for waiting in cluster.waiting:
        with case_of(cluster.objects, waiting.subject) as case:
            shortages = [each.shortage for each in findings_of(case) if each.code == "queue.quotaExceeded"]
        rows += [(waiting, row) for each in shortages for row in each.rows if row.resource == GPU]
    assert rows
    for waiting, row in rows:
        [flavor] = [row.flavor] if row.flavor else {pool for _, pool in cluster.quota}
        teams = TEAMS if cluster.has_cohort else [waiting.team]
        admitted = [each.job for each in cluster.progress.values() if each.flavor == flavor]
        used = {each.subject: each.total[GPU] for each in admitted if each.team in teams and each.total[GPU]}
        limit = sum(cluster.quota[team, flavor][GPU] for team in teams)
        assert row.needed == waiting.total[GPU]
        assert row.room == {Horizon.NOW: limit - sum(used.values()), Horizon.IF_EMPTY: limit}
        assert {ref.subject: holder.amount for ref, holder in row.holders.items()} == used


def full_quota(resource, holder, *, needed=4):
    return QuotaRow(
        owner=("Queue a",),
        rule=("the limit",),
        resource=resource,
        counted_as=resource,
        needed=needed,
        room={Horizon.NOW: 0, Horizon.IF_EMPTY: 8},
        limit=8,
        used=8,
        holders={Ref("Job", "team", holder): QuotaHolder(8)},
    )


@pytest.mark.parametrize(
    ("cpu", "named"),
    [
        pytest.param(full_quota("cpu", "old"), [GPU], id="comes free with the GPUs"),
        pytest.param(full_quota("cpu", "other"), [GPU, "cpu"], id="another job uses it"),
        pytest.param(full_quota("cpu", "old", needed=9), ["cpu"], id="exceeds the whole quota"),
    ],
)
def test_a_second_resource_is_named_only_if_it_decides(cpu, named):
    assert [row.resource for row in deciding_rows([full_quota(GPU, "old"), cpu])] == named
