"""A wait names the fewest jobs, unless their ends are known. A deletion loses the least work."""

from collections import Counter
from itertools import combinations

from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.counterfactuals.fewest_items import fewest_subset
from ganger.domain.kube.phrase import Ref
from support.objects.build import GPU, group, node, pod
from support.objects.small_jobs import running_job, waiting_job
from support.questions.asking import answer
from support.questions.creating import thing
from support.questions.said_once import said_once_cluster
from support.suite.rounds import rounds

FOLD = "Job/genomics/fold"
SMALL = {"small-0", "small-1", "small-2", "small-3"}
NODE_SPLITS = [(8,), (4, 4), (6, 2), (4, 2, 2), (4,), (2, 2)]


def jobs_of(kind, objects, subject=FOLD):
    (remedy,) = (each for each in answer(objects, subject, forks=300).would_help if each.kind == kind)
    return {Ref.parse(each).name for each in remedy.subjects}


def with_time_limits(names):
    objects = said_once_cluster("fewest-jobs-to-wait-for")
    for each in objects:
        if each["kind"] == "Job" and each["metadata"]["name"] in names:
            each["spec"]["activeDeadlineSeconds"] = 3600 * names[each["metadata"]["name"]]
    return objects


def test_a_wait_names_one_wide_job_rather_than_four_small_jobs():
    assert jobs_of("waitForJobs", with_time_limits({})) == {"wide"}


def test_a_wait_names_more_jobs_if_they_are_known_to_end():
    assert jobs_of("waitForJobs", with_time_limits(dict.fromkeys(SMALL, 24))) == SMALL


def test_a_wait_names_more_jobs_if_they_end_earlier():
    assert jobs_of("waitForJobs", with_time_limits(dict.fromkeys(SMALL, 24) | {"wide": 96})) == SMALL


def test_one_known_end_does_not_keep_a_longer_list():
    assert jobs_of("waitForJobs", with_time_limits({"small-0": 24, "small-1": 24})) == {"wide"}


def test_a_deletion_still_takes_the_small_jobs():
    running = [*running_job("wide", 6), *running_job("a", 1), *running_job("b", 1)]
    objects = [node("n"), *running, *waiting_job("train", 2)]

    assert jobs_of("waitForJobs", objects, "Job/team/train") == {"wide"}
    assert jobs_of("delete", objects, "Job/team/train") == {"a", "b"}


def test_a_wait_for_quota_names_the_fewest_jobs():
    running = [each for name, cpu in (("a", 1), ("b", 1), ("wide", 6)) for each in running_job(name, cpu)]
    train, _ = waiting_job("train", 2)
    for each in (*running, train):
        resources = each["spec"].get("template", each)["spec"]["containers"][0]["resources"]
        resources["limits"] = {GPU: resources["requests"]["cpu"]}
        resources["requests"] |= resources["limits"]
    amounts = {f"requests.{GPU}": "8"}
    quota = thing("ResourceQuota", "cpu", spec={"hard": amounts}, status={"hard": amounts, "used": amounts})

    assert jobs_of(
        "waitForJobs", [node("n", cpu="64", gpu=16), quota, *running, train], "Job/team/train"
    ) == {"wide"}


def test_a_wide_job_is_found_among_many_nodes():
    objects = [node(f"n{number:03}", gpu=8) for number in range(102)]
    objects += (pod(f"small-{n}", gpu=4, node=f"n{n // 2:03}", restartPolicy="Never") for n in range(200))
    objects += [group("wide", 2), group("train", 2)]
    for number in range(2):
        objects.append(pod(f"wide-{number}", gpu=8, group="wide", node=f"n10{number}", restartPolicy="Never"))
        objects.append(pod(f"train-{number}", gpu=8, group="train"))

    assert jobs_of("waitForJobs", objects, "PodGroup/default/train") == {"wide"}


@st.composite
def running_pods(draw):
    """Draw the Pods on four nodes, each as (job, node, GPUs)."""
    splits = draw(st.lists(st.sampled_from(NODE_SPLITS), min_size=4, max_size=4))
    return [(draw(st.integers(0, 6)), at, gpus) for at, split in enumerate(splits) for gpus in split]


@settings(max_examples=rounds(15, full=400), deadline=None)
@given(running_pods(), st.sampled_from([4, 6, 8]), st.integers(1, 3), st.booleans())
@example([(0, 0, 4), (1, 0, 4), (2, 1, 4), (3, 1, 4), (4, 2, 8), (4, 3, 8)], 8, 2, True)
def test_no_fewer_jobs_would_do(running, gpus, size, in_one_rack):
    def has_room_without(ended):
        room = Counter()
        for at in range(4):
            used = sum(amount for job, where, amount in running if where == at and job not in ended)
            room[at // 2 if in_one_rack else 0] += (8 - used) // gpus
        return max(room.values()) >= size

    sizes = Counter(job for job, _, _ in running)
    subsets = (jobs for count in range(len(sizes) + 1) for jobs in combinations(sizes, count))
    fewest = next(filter(has_room_without, subsets), ())
    if not fewest:
        return
    objects = [node(f"n{at}", gpu=8, labels={"rack": f"r{at // 2}"}) for at in range(4)]
    objects += [group(f"j{job}", count) for job, count in sizes.items()]
    for number, (job, at, amount) in enumerate(running):
        objects.append(pod(f"p{number}", gpu=amount, group=f"j{job}", node=f"n{at}", restartPolicy="Never"))
    rules = {"schedulingConstraints": {"topology": [{"key": "rack"}]}} if in_one_rack else {}
    objects += [group("train", size, **rules), *(pod(f"t{n}", gpu=gpus, group="train") for n in range(size))]

    named = {int(name[1:]) for name in jobs_of("waitForJobs", objects, "PodGroup/default/train")}

    assert has_room_without(named)
    assert len(named) == len(fewest)


def test_the_search_for_fewer_items_ends_at_its_limit():
    tested = []

    def is_enough(items):
        tested.append(items)
        return len(items) >= 30

    assert len(fewest_subset(tuple(range(30)), range(60), is_enough, most_tests=50)) == 30
    assert len(tested) == 50


def test_the_rack_with_the_fewest_jobs_is_found_among_many():
    objects = [group("train", 6, schedulingConstraints={"topology": [{"key": "rack"}]})]
    objects += (pod(f"t{n}", gpu=8, group="train") for n in range(6))
    for at in range(144):
        rack, slot = divmod(at, 12)
        objects.append(node(f"n{at}", gpu=8, labels={"rack": f"r{rack:02}"}))
        split = (4, 4) if slot < (6 if rack == 11 else 5) else (6, 1, 1)
        for n, gpus in enumerate(split):
            objects.append(pod(f"p{at}-{n}", gpu=gpus, node=f"n{at}", restartPolicy="Never"))

    assert len(jobs_of("waitForJobs", objects, "PodGroup/default/train")) == 12
