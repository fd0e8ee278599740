"""A job is compared with its last run that started, and gets the old values on a copy."""

import json
import re
from contextlib import contextmanager
from copy import deepcopy

import pytest

from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.interpreting.workloads.user_job_kinds import parse_job_kinds
from ganger.testing.manifests import GPU
from ganger.why.blame.last_run import changes_since_last_run, undo_job_changes
from ganger.why.blame.search import blame_of
from ganger.why.case.case import Case
from ganger.why.outlook.prospect import findings_left
from ganger.why.question import search_budget, why_job
from support.commands.cli_world import Ganger
from support.objects.job_objects import condition, owned
from support.objects.sample_jobs import SAMPLES, batch_job, cron_job, own_kind, service
from support.questions.creating import CREATED, spec_of, thing
from support.running.observed import added, observed, recorded

OWN_KINDS = parse_job_kinds([(own_kind(2, 8).written[0], "kinds.yaml")])
ROOM = {"allocatable": {"cpu": "64", "memory": "64Gi", "pods": "110", GPU: "8"}}
NODES = added(*(thing("Node", f"n{index}", namespace="", status=ROOM) for index in range(3)))


def objects_of(sample):
    return [*sample.written, *sample.children]


def as_ranks(sample):
    """The objects with Indexed Jobs. The Pods of a plain Job could run in turn."""
    text = json.dumps(objects_of(sample))
    return json.loads(text.replace('"completions"', '"completionMode": "Indexed", "completions"'))


def modified(*objects):
    return [{"type": "MODIFIED", "object": each} for each in objects]


def deleted(*objects):
    return [{"type": "DELETED", "object": each} for each in objects]


def on_nodes(objects):
    for index, pod in enumerate(each for each in objects if each["kind"] == "Pod"):
        yield pod | {"spec": pod["spec"] | {"nodeName": f"n{index % 3}"}, "status": {"phase": "Running"}}


def past_run(objects, *, starts=True, uid="old"):
    """The objects come and go, with other uids."""
    objects = json.loads(json.dumps(objects).replace('"uid-', f'"{uid}-'))
    bound = list(on_nodes(objects)) if starts else []
    others = [each for each in objects if not (starts and each["kind"] == "Pod")]
    return [*added(*objects), *modified(*bound), *deleted(*bound, *reversed(others))]


@contextmanager
def case_after(folder, watched, subject="Job/team/train"):
    with observed(folder, [*NODES, *watched], declarations=OWN_KINDS) as cluster:
        yield Case(cluster, cluster.state.fork(), cluster.state.at, Ref.parse(subject))


def causes(case):
    return [each.code for each in findings_left(case, ()) if each.needs_change]


def values(changes):
    return [[(field.path[-1], field.before, field.after) for field in each.fields] for each in changes]


def changes_that_help(case):
    changes = changes_since_last_run(case)
    assert causes(case)
    assert causes(undo_job_changes(case, changes)) == []
    return changes


@pytest.mark.slow(one_in=5, ci_one_in=5)
@pytest.mark.parametrize("kind", SAMPLES)
@pytest.mark.parametrize(("size", "gpus"), [(2, 16), (5, 8)], ids=["larger Pods", "more Pods"])
def test_each_kind_starts_with_the_values_of_its_last_run(tmp_path, kind, size, gpus):
    watched = [*past_run(as_ranks(SAMPLES[kind](2, 8))), *added(*as_ranks(SAMPLES[kind](size, gpus)))]
    with case_after(tmp_path, watched, f"{kind.partition('.')[0]}/team/train") as case:
        growth = {
            int(field.after) - int(field.before) for each in changes_that_help(case) for field in each.fields
        }
    assert growth == {size - 2 + gpus - 8}


def test_run_that_never_started_is_passed_over(tmp_path):
    watched = past_run(objects_of(batch_job(2, 2)), uid="first")
    watched += past_run(objects_of(batch_job(2, 4)))
    watched += past_run(objects_of(batch_job(2, 12)), starts=False, uid="stuck")
    with case_after(tmp_path, [*watched, *added(*objects_of(batch_job(2, 16)))]) as case:
        assert values(changes_that_help(case)) == [[(GPU, "4", "16")]]


@pytest.mark.parametrize("is_deleted", [False, True], ids=["failed", "failed and deleted"])
def test_pod_and_its_replacement_are_not_on_nodes_at_once(tmp_path, is_deleted):
    present = as_ranks(batch_job(4, 8))
    bound = list(on_nodes(present))[:3]
    failed = bound[0] | {"status": {"phase": "Failed"}}
    replacement = bound[0] | {"metadata": bound[0]["metadata"] | {"name": "train-again", "uid": "again"}}
    watched = [*past_run(as_ranks(batch_job(2, 8))), *added(*present), *modified(*bound, failed)]
    if is_deleted:
        watched += deleted(failed)
    with case_after(tmp_path, [*watched, *added(replacement)]) as case:
        assert values(changes_since_last_run(case)) == [[("parallelism", 2, 4), ("completions", 2, 4)]]


def test_job_that_never_started_has_no_changes(tmp_path):
    watched = [*past_run(objects_of(batch_job(2, 4)), starts=False), *added(*objects_of(batch_job(2, 16)))]
    with case_after(tmp_path, watched) as case:
        assert changes_since_last_run(case) == []


def test_cause_that_only_the_pods_have_is_not_put_on_the_template(tmp_path):
    present = [*batch_job(2, 8).written, *batch_job(2, 16).children]
    with case_after(tmp_path, [*past_run(objects_of(batch_job(2, 4))), *added(*present)]) as case:
        assert changes_since_last_run(case) == []


def labelled_gang(size, minimum):
    job, *pods = objects_of(batch_job(size, 8))
    for each in (job["spec"]["template"], *pods):
        each["metadata"]["labels"] |= {
            GANG_NAME: "train",
            GANG_MINIMUM: str(minimum),
            "controller-uid": "uid-a",
        }
        each["spec"]["schedulerName"] = "ganger"
    return [job, *pods]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("subject", ["Job/team/train", "PodGroup/team/train", "Pod/team/train-0"])
@pytest.mark.parametrize(("size", "fields"), [(2, [("parallelism", 2, 5), ("completions", 2, 5)]), (5, [])])
def test_size_and_minimum_are_one_change(tmp_path, subject, size, fields):
    watched = [*past_run(labelled_gang(size, 2)), *added(*labelled_gang(5, 5))]
    with case_after(tmp_path, watched, subject) as case:
        assert values(changes_that_help(case)) == [[*fields, (GANG_MINIMUM, "2", "5")]]


def test_old_pods_do_not_make_an_edit_in_place_a_run(tmp_path):
    first, second, third = (SAMPLES["Deployment.apps"](2, gpus) for gpus in (4, 12, 16))
    watched = [
        *added(*objects_of(first)),
        *modified(*on_nodes(first.children), *second.written, *third.written),
    ]
    replica_set, *pods = objects_of(service("ReplicaSet", 1, 16, "train-7f"))
    watched += added(owned(replica_set, *third.written), *pods)
    with case_after(tmp_path, watched, "Deployment/team/train") as case:
        assert values(changes_that_help(case)) == [[(GPU, "4", "16")]]


@pytest.mark.parametrize("subject", ["CronJob/team/train", "Job/team/train-29455200"])
def test_change_of_a_cron_job_is_at_its_edit(tmp_path, subject):
    old = cron_job(2, 4)
    (edited,) = cron_job(2, 16).written
    job, *pods = objects_of(batch_job(2, 16, "train-29455200"))
    watched = [
        *added(*old.written),
        *past_run(old.children),
        *modified(edited),
        *added(owned(job, edited), *pods),
    ]
    with case_after(tmp_path, watched, subject) as case:
        (change,) = changes_that_help(case)
        assert change.position == case.state.read_objects["CronJob.batch"]["team/train"].revision
    assert (change.ref.kind, change.last_run.name) == ("CronJob", "train-29453760")


def pod_group(size, **spec):
    spec["schedulingPolicy"] = {"gang": {"minCount": size}}
    return thing("PodGroup", "train", api=POD_GROUP.api_version, spec=spec)


def plain_gang(size, gpus, prefix="train", **of_group):
    spec = spec_of({GPU: gpus}, {GPU: gpus}, schedulingGroup={"podGroupName": "train"})
    return [
        pod_group(size, **of_group),
        *(thing("Pod", f"{prefix}-{index}", spec=spec) for index in range(size)),
    ]


RACK = {"topology": [{"key": "rack"}]}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("present", "expected"),
    [
        pytest.param(plain_gang(2, "16"), [(GPU, "8", "16")] * 2, id="request and limit"),
        pytest.param(plain_gang(2, "16", "other"), [(GPU, "8", "16")] * 2, id="other names"),
        pytest.param(plain_gang(5, "8"), [("minCount", 2, 5)], id="minimum"),
        pytest.param(
            plain_gang(2, "8", schedulingConstraints=RACK),
            [("schedulingConstraints", None, RACK)],
            id="topology",
        ),
    ],
)
def test_plain_pod_group(tmp_path, present, expected):
    with case_after(
        tmp_path, [*past_run(plain_gang(2, "8")), *added(*present)], "PodGroup/team/train"
    ) as case:
        (change,) = changes_that_help(case)
        answer = why_job(case.cluster, case.ref, budget=search_budget(None))
    assert values([change]) == [expected]
    assert [each.position for each in answer.changes] == [change.position]


def test_bare_pod(tmp_path):
    old, new = (thing("Pod", "train", spec=spec_of({"cpu": cpu})) for cpu in ("4", "128"))
    with case_after(tmp_path, [*past_run([old]), *added(new)], "Pod/team/train") as case:
        assert values(changes_that_help(case)) == [[("cpu", "4", "128")]]


def job_with_own_group(size):
    job, *pods = objects_of(batch_job(size, 8))
    for each in (job["spec"]["template"], *pods):
        each["spec"]["schedulingGroup"] = {"podGroupName": "train"}
    return [pod_group(size), job, *pods]


def test_job_does_not_shrink_below_the_group_of_its_user(tmp_path):
    with case_after(tmp_path, [*past_run(job_with_own_group(2)), *added(*job_with_own_group(5))]) as case:
        of_group, of_job = changes_that_help(case)
        assert values([of_group]) == [[("minCount", 2, 5)]]
        assert undo_job_changes(case, [of_job]) is None


def test_job_in_kueue_is_admitted_with_its_old_size(tmp_path):
    watched = recorded("kueue/not-admitted-quota")[:19]  # until the quota is raised
    job = [each["object"] for each in watched if each["object"]["kind"] == "Job"][-1]
    old = deepcopy(job)
    old["metadata"]["uid"] = "old"
    old["spec"] |= {"parallelism": 1, "completions": 1, "suspend": True}
    admitted = deepcopy(old) | {"status": condition("Complete")}
    admitted["spec"]["suspend"] = False
    admitted["spec"]["template"]["spec"]["nodeSelector"] = {"flavor": "spot"}
    watched = [*added(old), *modified(admitted), *deleted(admitted), *watched]
    with case_after(tmp_path, watched, "Job/{namespace}/{name}".format(**job["metadata"])) as case:
        assert [each.fields[0].path for each in changes_that_help(case)] == [("spec", "parallelism")]


def named(objects, name, prefix=None):
    objects = json.loads(json.dumps(objects).replace("train", name).replace(f'"app": "{name}"', '"app": "a"'))
    if prefix:
        objects[0]["metadata"]["generateName"] = prefix
    return objects


RUNS = {
    "Job": lambda gpus: as_ranks(batch_job(3, gpus)),
    "PodGroup": lambda gpus: plain_gang(3, str(gpus)),
    "Pod": lambda gpus: [thing("Pod", "train", spec=spec_of({GPU: str(gpus)}, {GPU: str(gpus)}))],
}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("kind", RUNS)
def test_last_run_with_a_generated_name(tmp_path, kind):
    earlier = {"tune-zzzzz": 1, "tune-bcdfg": 2, "tune-small": 3, "tune-big-bcdfg": 4}
    watched = [each for name, gpus in earlier.items() for each in past_run(named(RUNS[kind](gpus), name))]
    watched += added(*named(RUNS[kind](16), "tune-hjklm"))
    watched += past_run(named(RUNS[kind](5), "tune-ccccc"))
    with case_after(tmp_path, watched, f"{kind}/team/tune-hjklm") as case:
        (change,) = changes_that_help(case)
    assert (change.last_run.name, change.fields[0].before) == ("tune-bcdfg", "2")


def test_recorded_prefix_needs_no_separator_and_is_no_edit(tmp_path):
    watched = past_run(named(RUNS["Job"](2), "tunebcdfg"))
    watched += added(*named(RUNS["Job"](16), "tunehjklm"))
    watched += modified(named(RUNS["Job"](16), "tunehjklm", "tune")[0])  # as after an upgrade of the recorder
    with case_after(tmp_path, watched, "Job/team/tunehjklm") as case:
        (change,) = changes_that_help(case)
        assert change.position < case.job.pods[0].arrival


def test_redacted_log_keeps_the_runs_of_a_prefix_together(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    watched = [*NODES, *past_run(named(RUNS["Job"](2), "secret-bcdfg", "secret-"))]
    watched += added(*named(RUNS["Job"](16), "secret-hjklm", "secret-"))
    watch = tmp_path / "watch.json"
    watch.write_text("\n".join(map(json.dumps, watched)))
    log = tmp_path / "redacted.jsonl"
    log.write_text(ganger("log", "export", "--redact", "-f", str(watch)).out)
    assert "secret" not in log.read_text()
    job = re.findall(r'"Job/([^"]+)"', log.read_text())[-1]
    answer = ganger("why", f"job/{job}", "-f", str(log), "--deadline", "600", "-o", "json").out
    assert [(each["before"], each["after"]) for each in json.loads(answer)["changes"]] == [("2", "16")]


def test_unlike_job_with_the_same_prefix_does_not_hide_an_equal_run(tmp_path):
    watched = past_run(named(RUNS["Job"](8), "tune-bbbbb")) + past_run(named(RUNS["Job"](2), "tune-ccccc"))
    watched += added(*named(RUNS["Job"](8), "tune-ddddd"))
    with case_after(tmp_path, watched, "Job/team/tune-ddddd") as case:
        assert changes_since_last_run(case) == []


@pytest.mark.slow(one_in=6, ci_one_in=5)
@pytest.mark.parametrize("kind", ["Job", "PodGroup"])
@pytest.mark.parametrize("order", ["service, run", "run, service", "pending, run, service"])
def test_service_beside_which_an_equal_run_started_is_not_blamed(tmp_path, kind, order):
    """The job needs 7 GPUs of each node. An old Pod takes one of n0 at last, which is no listed change."""

    def server(name, created, **placed):
        pod = thing("Pod", name, spec=spec_of({GPU: "1"}, {GPU: "1"}, restartPolicy="Always", **placed))
        pod["metadata"]["creationTimestamp"] = created
        return modified(pod)

    new = rfc3339(parse_rfc3339(CREATED) + 3600 * SECOND)
    steps = {
        "pending": server("board", new),
        "service": server("board", new, nodeName="n0"),
        "run": past_run(RUNS[kind](7)),
    }
    watched = server("old", CREATED) + [each for step in order.split(", ") for each in steps[step]]
    watched += server("old", CREATED, nodeName="n0") + added(*RUNS[kind](7))
    with case_after(tmp_path, watched, f"{kind}/team/train") as case:
        assert causes(case)
        blame = blame_of(case, findings_left(case, ()), search_budget(None))
    assert [each.ref.name for each in blame.changes] == ([] if order == "service, run" else ["board"])


@pytest.mark.slow(one_in=8, ci_one_in=5)
@pytest.mark.parametrize("kind", SAMPLES)
def test_each_kind_whose_image_is_not_pulled_names_the_image_of_its_last_good_run(tmp_path, kind):
    earlier = objects_of(SAMPLES[kind](2, 8))
    present = json.loads(re.sub(r'"image": "[^"]*"', '"image": "typo"', json.dumps(earlier)))
    container = {"name": "main", "image": "typo", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    status = {"phase": "Pending", "containerStatuses": [container]}
    stuck = [pod | {"status": status} for pod in on_nodes(present)]
    watched = [*past_run(earlier), *added(*present), *modified(*stuck)]
    with case_after(tmp_path, watched, f"{kind.partition('.')[0]}/team/train") as case:
        changes = why_job(case.cluster, case.ref, budget=search_budget(None)).changes
    assert {(each.after, each.tested) for each in changes or ()} == {("typo", False)}
