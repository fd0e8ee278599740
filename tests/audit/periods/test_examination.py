"""An examination saves work, but says what a full answer says on a new State with empty caches."""

import pytest

from ganger.audit.all_periods.pages import PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.periods import examination
from ganger.audit.periods.examination import NO_CAUSE, Examination, as_its_attempt_saw_it, case_in, examine
from ganger.audit.periods.exposure import exposure_of
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.findings.shown import render_finding
from ganger.interpreting.workloads.creation import added_tolerations
from ganger.interpreting.workloads.jobs.stored_jobs import parse_stored_job
from ganger.store.files.compression import open_archive
from ganger.store.files.importing import import_log
from ganger.trial.dry_run_scheduler import DryRunScheduler
from ganger.why.answer.concluding import figured_findings_and_prospect
from ganger.why.checks.runner import findings_of
from ganger.why.outlook import later_copies
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import node, pod
from support.paths import DATA
from support.running.advising import Advising, bound, refused

LACKS_GPUS = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."


def examine_afresh(case, position):
    parse_stored_job.cache_clear()
    added_tolerations._read_templates.cache_clear()
    state = case.cluster.state_at(position)
    seen = as_its_attempt_saw_it(case_in(case.cluster, state, case.now, case.ref))
    findings, prospect = figured_findings_and_prospect(seen, findings_of(seen))
    outlook = prospect and prospect.outlook
    found = Examination.of_findings(state.position, case.now, findings or [NO_CAUSE], outlook)
    return found._replace(exposure=exposure_of(seen, found.findings[0], outlook))


def as_it_is_shown(found):
    """A view runs the checks again if there is a shortage, and else shows the findings as they are."""
    if any(each.shortage for each in found.findings):
        return found._replace(findings=())
    return found._replace(findings=[render_finding(each, Audience()) for each in found.findings])


@pytest.mark.parametrize(
    "log",
    [
        "stories/quota-wait",
        "stories/recorded",
        "stories/scheduled",
        pytest.param("changes/day", marks=pytest.mark.slow),
        pytest.param("changes/kueue-night", marks=pytest.mark.slow),
    ],
)
def test_each_examination_of_a_sweep_equals_a_fresh_answer(sqlite_store, monkeypatch, log):
    with open_archive(DATA / f"{log}.jsonl.zst", "r") as lines:
        import_log(sqlite_store, "default", lines)
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(0))
    examined = []

    def examine_and_keep(case):
        examined.append((case, examine(case)))
        return examined[-1][1]

    monkeypatch.setattr(examination, "examine", examine_and_keep)
    list_periods(SharedPeriodList(cluster, is_complete=True), PeriodFilter())

    assert examined
    monkeypatch.setattr(later_copies, "inherit_owners", lambda _state, _original: None)
    for case, found in examined:
        assert all(each.compare is None for each in found.findings)
        assert as_it_is_shown(found) == as_it_is_shown(examine_afresh(case, found.position))


@pytest.mark.parametrize(
    ("restart_policy", "outlook", "comparisons"),
    [("Never", Outlook.WAITING, 0), ("Always", Outlook.STUCK, 1)],
)
def test_refusal_is_confirmed_only_if_the_outlook_depends_on_it(
    sqlite_store, monkeypatch, restart_policy, outlook, comparisons
):
    holder = bound(pod("holder", gpu=8, restartPolicy=restart_policy), "n1")
    record = Advising(sqlite_store, node("n1", gpu=8), holder | {"status": {"phase": "Running"}})
    record.see(refused(pod("p", gpu=8), LACKS_GPUS))
    record.see(node("without-gpus"), after_us=600 * SECOND)
    confirmed = []
    confirm = DryRunScheduler.confirms_refusal
    monkeypatch.setattr(
        DryRunScheduler, "confirms_refusal", lambda *given: confirmed.append(given) or confirm(*given)
    )
    state = record.cluster.state_at(record.cluster.position)

    found = examine(case_in(record.cluster, state, state.at, Ref.parse("Pod/default/p")))

    assert (found.code, found.outlook, len(confirmed)) == ("scheduling.resources", outlook, comparisons)
