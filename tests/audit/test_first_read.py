"""A recorder lists the Pods last. Until then, it already sees what schedulers say of the groups."""

import pytest

from ganger.audit.all_periods.pages import FIRST_READ_NOTE, PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.domain.events import KindListed, NotWatched
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.why.question import why_job
from support.objects.build import group, node, pod
from support.running.advising import Advising, refused_group


@pytest.fixture
def record(sqlite_store):
    """A record in which the gang `train` was rejected while its Pods were not listed yet."""
    record = Advising(sqlite_store, node("n1", cpu="4"), group("train", 2))
    gap = NotWatched(cause="listing", kinds=("pods",), since=record.clock.now())
    record.writer.write((), {}, [KindListed(kind="PodGroup"), gap])
    record.see(refused_group(group("train", 2)))
    return record


def list_pods(record):
    since = record.cluster.event(1).at
    record.see(*(pod(f"train-{number}", cpu="4", group="train") for number in range(2)))
    gap = NotWatched(cause="listing", kinds=("pods",), since=since, until=record.clock.now())
    record.writer.write((), {}, [KindListed(kind="Event"), gap])


def test_a_rejection_is_examined_with_the_pods_that_are_listed_after_it(record):
    list_pods(record)
    cluster = record.cluster

    (item,) = find_rejections(cluster, RejectionFilter(), examiner=WaitExaminer(cluster)).items

    assert item.cause.code == "scheduling.resources"


def test_why_does_not_miss_pods_that_are_not_listed_yet(record):
    answer = why_job(record.cluster, Ref.parse("PodGroup/default/train"), now=record.clock.now())

    assert [each.code for each in answer.findings] == ["controller.podsNotRead"]


def test_the_list_of_periods_says_why_it_is_still_empty(record):
    list_pods(record)
    shared = SharedPeriodList(record.cluster)

    page = list_periods(shared, PeriodFilter()).page
    assert (page.items, FIRST_READ_NOTE in page.notes) == ((), True)

    record.see(node("n2"), after_us=61 * SECOND)
    page = list_periods(shared, PeriodFilter()).page
    assert (page.items[0].job, FIRST_READ_NOTE in page.notes) == ("PodGroup/default/train", False)
