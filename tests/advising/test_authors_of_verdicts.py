"""A native group's condition names no author. It is the scheduler of the group's Pods."""

import pytest

from ganger.audit.rejections import RejectionFilter, find_rejections
from support.objects.build import group, node, pod
from support.questions.asking import answer
from support.running.advising import Advising, refused_group

each_scheduler = pytest.mark.parametrize("scheduler", ["default-scheduler", "ganger"])


def members(scheduler):
    return [pod(f"train-{number}", cpu="4", group="train", schedulerName=scheduler) for number in range(2)]


@each_scheduler
def test_why_names_the_author_although_a_list_has_the_group_before_its_pods(scheduler):
    objects = [node("n1", cpu="4"), refused_group(group("train", 2)), *members(scheduler)]

    assert answer(objects, "PodGroup/default/train").scheduler.name == scheduler


@each_scheduler
def test_a_record_names_the_author(sqlite_store, scheduler):
    record = Advising(sqlite_store, node("n1", cpu="4"), group("train", 2), *members(scheduler))
    record.see(refused_group(group("train", 2)))

    (rejection,) = find_rejections(record.cluster, RejectionFilter()).items

    assert rejection.scheduler == scheduler
