"""Every cause that blocks has a next step."""

import pytest

from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.why.checks.registry import checks_of
from ganger.why.next_steps.adding import with_next_steps
from ganger.why.next_steps.by_code import STEPS
from support.objects.build import node
from support.objects.job_objects import NODE, batch_job, pod
from support.objects.volumes import claim, local_class, storage_class, volume, with_metadata
from support.questions.asking import answer, case_of

ASKED = "Job/team/train"
CODES = sorted({code for stage in Stage for check in checks_of(stage) for code in check.codes})
DISK = storage_class("disk", delayed=False)


def test_each_next_step_belongs_to_a_known_finding_code():
    assert set(STEPS) <= set(CODES)


@pytest.mark.parametrize("status", [Effect.BLOCKS, Effect.WAITS])
@pytest.mark.parametrize("tried", [(), (Remedy(kind=Fix.ADD_NODES, phrase=("add",), remains=("no fit",)),)])
def test_every_finding_code_gets_one_untested_next_step(status, tried):
    with case_of([NODE, batch_job(), pod("a", batch_job(), "Pending")], ASKED) as case:
        for code in STEPS if tried else CODES:
            bare = Finding(code=code, status=status, summary=(), clauses=(), remedies=tried)
            (found,) = with_next_steps(case, [bare])
            assert [each.proved for each in found.remedies if not each.remains] == [False], code


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ("scheduling.notJudged", "kube-scheduler is running, and read its log"),
        ("scheduling.room", "kube-scheduler is running, and read its log"),
        ("queue.notRead", "ask again"),
        ("queue.sentElsewhere", "other cluster"),
    ],
)
def test_finding_with_unknown_status_gets_only_a_diagnostic_step(code, words):
    with case_of([NODE, batch_job(), pod("a", batch_job(), "Pending")], ASKED) as case:
        (found,) = with_next_steps(case, [Finding(code=code, status=Effect.UNKNOWN, summary=(), clauses=())])
    assert [words in "".join(each.phrase) for each in found.remedies] == [True]


def test_freeing_pod_slots_is_not_advised_on_too_small_node():
    full = node("n", cpu="500m", pods=1)
    assert "Pod slots" not in steps(
        full, batch_job(), pod("b", batch_job("old")), pod("a", batch_job(), "Pending")
    )


def test_freeing_pod_slots_is_advised_although_most_nodes_lack_cpu():
    nodes = node("n", pods=1), node("a", cpu="100m"), node("b", cpu="100m")
    assert "Pod slots" in steps(
        *nodes, batch_job(), pod("b", batch_job("old")), pod("a", batch_job(), "Pending")
    )


def test_freeing_pod_slots_is_advised_if_job_needs_more_than_are_free():
    assert "Pod slots" in steps(node("n", pods=2), batch_job(suspend=True, parallelism=3))


def test_causes_that_each_have_their_remedy_get_no_other_step():
    small = NODE | {"status": {"allocatable": {"cpu": "1", "pods": "110"}}}
    told = answer([small, batch_job(suspend=True), pod("b", batch_job("old"))], ASKED, forks=20)
    kinds = {each.kind for each in told.would_help}
    assert kinds
    assert "nextStep" not in kinds


def steps(*objects):
    return "\n".join(each.change for each in answer(objects, ASKED, forks=20).would_help)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("is_suspended", [False, True])
@pytest.mark.parametrize(
    ("wanted", "known", "words"),
    [
        (claim("data", None), DISK, "make StorageClass disk the default"),
        (claim("data", None), local_class(), "install a provisioner"),
        (claim("data", ""), DISK, "again with a StorageClass"),
        (claim("data", "dsk"), DISK, "with a class that exists (disk)"),
        (claim("data", "disk"), DISK, "is running, and read the Events of PersistentVolumeClaim data"),
        (claim("data", "local"), local_class(), "create a PersistentVolume of class local"),
        (claim("data", volumeName="other"), DISK, "the volume named in PersistentVolumeClaim data"),
    ],
)
def test_an_unbound_claim_gets_the_step_for_its_fault(wanted, known, words, is_suspended):
    waiting = pod("a", batch_job(), "Pending")
    waiting["spec"]["volumes"] = [{"name": "d", "persistentVolumeClaim": {"claimName": "data"}}]
    job = batch_job(template={"spec": waiting["spec"]}, suspend=is_suspended)
    known = with_metadata(known, creationTimestamp="2025-01-01T00:00:00Z")
    storage = [with_metadata(wanted, namespace="team"), known, volume("other", "slow")]
    assert words in steps(NODE, job, *storage, pod("b", batch_job("old")) if is_suspended else waiting)


@pytest.mark.parametrize("is_suspended", [False, True])
def test_node_at_pod_limit_gets_advice_to_raise_max_pods_or_free_slots(is_suspended):
    full = NODE | {"status": {"allocatable": {"cpu": "64", "pods": "1"}}}
    job = batch_job(suspend=is_suspended)
    told = steps(full, job, pod("b", batch_job("old")), *([] if is_suspended else [pod("a", job, "Pending")]))
    assert "raise maxPods" in told
    assert "free Pod slots" in told
