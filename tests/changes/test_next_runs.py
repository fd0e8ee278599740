"""A job runs on three nodes of 8 GPUs, and goes. Arithmetic says whether it can run again."""

import json
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import replace
from itertools import count

import pytest

from ganger.changes.listing import list_changes
from ganger.changes.wording import ChangesWording
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.user_job_kinds import parse_job_kinds
from ganger.report.projection import build_projection
from ganger.testing.manifests import GPU, composite, group, group_with_pods
from ganger.why.blame.last_run import changes_before_next_run
from ganger.why.case.case import NO_JOB, Case
from ganger.why.next_runs.blocked_run import RunBlame
from ganger.why.next_runs.listing import NONE_TESTED, NextRuns, blocked_cron_runs, blocked_next_runs
from support.commands.cli_world import Ganger
from support.objects import devices
from support.objects.job_objects import condition, new_job, owned
from support.objects.sample_jobs import SAMPLES, own_kind
from support.questions.creating import CREATED, spec_of, thing
from support.running.observed import observed

OWN_KINDS = parse_job_kinds([(own_kind(2, 8).written[0], "kinds.yaml")])
SERVICES = ("Deployment", "LeaderWorkerSet", "RayCluster", "RayService", "ReplicaSet", "StatefulSet")
KUEUE = "kueue.x-k8s.io/v1beta1"
QUEUED = {"kueue.x-k8s.io/queue-name": "main"}


def node(index, gpus=8):
    room = {"cpu": "64", "memory": "64Gi", "pods": "110", GPU: str(gpus)}
    made = thing("Node", f"n{index}", namespace="", status={"allocatable": room})
    made["metadata"]["labels"] = {"pool": f"p{index}"}
    return made


def cordoned(index):
    return node(index) | {"spec": {"unschedulable": True}}


class Record:
    """What a watch reports. Each step takes ten minutes."""

    def __init__(self, folder):
        self.folder = folder
        self._steps = count(1)
        self.changes = []
        self.see("ADDED", *map(node, range(3)), thing("Namespace", "team", namespace=""))

    def see(self, change, *objects):
        step = next(self._steps)
        now = rfc3339(parse_rfc3339(CREATED) + step * 600 * SECOND)
        clock = thing("Namespace", f"step-{step}", namespace="")
        for each in (clock, *objects) if change == "ADDED" else (clock,):
            each["metadata"]["creationTimestamp"] = now
        self.changes.append({"type": "ADDED", "object": clock})
        self.changes += ({"type": change, "object": deepcopy(each)} for each in objects)

    def start(self, objects):
        objects = json.loads(json.dumps(objects).replace('"uid-', f'"{len(self.changes)}-'))
        self.see("ADDED", *objects)
        self.bind(objects)
        return objects

    def bind(self, objects):
        pods = [each for each in objects if each["kind"] == "Pod"]
        for index, pod in enumerate(pods):
            pod.update(spec=pod["spec"] | {"nodeName": f"n{index % 3}"}, status={"phase": "Running"})
        self.see("MODIFIED", *pods)

    def run(self, objects, stays=()):
        self.see("DELETED", *(each for each in self.start(objects)[::-1] if each["kind"] not in stays))

    @contextmanager
    def next_runs(self, budget=None, back=0, **options):
        with observed(self.folder, self.changes, declarations=OWN_KINDS) as cluster:
            state = cluster.state_at(cluster.position - back)
            case = Case(cluster, state, state.at, NO_JOB)
            budget = budget or SearchBudget()
            cron = blocked_cron_runs(case, budget, **options)
            others = blocked_next_runs(case, build_projection(cluster).jobs, budget, **options)
            yield NextRuns(cron.blocked + others.blocked, cron.unexamined + others.unexamined)

    def blocked(self, **options):
        """Return the names of the objects to blame, by the name of each blocked job."""
        with self.next_runs(**options) as runs:
            assert runs.unexamined == ()
            return {run.job.name: {each.ref.name for each in run.blame.changes} for run in runs.blocked}


@pytest.fixture
def record(tmp_path):
    return Record(tmp_path)


def pod_spec(**fields):
    return spec_of({GPU: "8"}, {GPU: "8"}, **fields)


def pods(name, size, labels=(), **fields):
    made = [thing("Pod", f"{name}-{index}", spec=pod_spec(**fields)) for index in range(size)]
    for each in made:
        each["metadata"]["labels"] = dict(labels)
    return made


def job(name="train", size=3, labels=None, **fields):
    spec = {"parallelism": size, "completions": size, "completionMode": "Indexed"}
    made = new_job("Job", name, labels=labels, template={"spec": pod_spec(**fields)}, **spec)
    return [made, *(owned(each, made) for each in pods(name, size, **fields))]


def in_team(manifest):
    return manifest | {"metadata": thing("", manifest["metadata"]["name"])["metadata"]}


def member_of(name):
    return {"schedulingGroup": {"podGroupName": name}}


def native_gang(name="train", size=3):
    return [in_team(group(name, size)), *pods(name, size, **member_of(name))]


def labelled_gang(name="train", size=3):
    return pods(name, size, {GANG_NAME: name, GANG_MINIMUM: str(size)}, schedulerName="ganger")


def tree(name="train", size=3):
    objects = [in_team(composite(name, size))]
    for leaf in (f"leaf{index}-of-{name}" for index in range(size)):
        objects += [in_team(group_with_pods(leaf, 1, [], parent=name)[0]), *pods(leaf, 1, **member_of(leaf))]
    return objects


def job_with_own_group(name="train", size=3):
    return [in_team(group(f"gang-{name}", size)), *job(name, size, **member_of(f"gang-{name}"))]


def pods_before_group(name="train", size=3):
    return native_gang(name, size)[::-1]


def job_of_other_scheduler(name="train", size=3):
    return job(name, size, schedulerName="other")


def job_of_unread_kind(name="train", size=3):
    return [owned(each, thing("Run", name, api="example.com/v1")) for each in native_gang(name, size)]


GANGS = [
    job,
    native_gang,
    labelled_gang,
    tree,
    job_with_own_group,
    pods_before_group,
    job_of_other_scheduler,
    job_of_unread_kind,
]


def quota(gpus):
    hard = {f"requests.{GPU}": str(gpus)}
    return thing(
        "ResourceQuota", "gpus", spec={"hard": hard}, status={"hard": hard, "used": dict.fromkeys(hard, "0")}
    )


def cluster_queue(**gpus):
    flavors = [
        {"name": name, "resources": [{"name": GPU, "nominalQuota": each}]} for name, each in gpus.items()
    ]
    spec = {"namespaceSelector": {}, "resourceGroups": [{"coveredResources": [GPU], "flavors": flavors}]}
    return thing("ClusterQueue", "all", api=KUEUE, namespace="", spec=spec)


def install_kueue(record):
    for pool in ("p0", "p1"):
        record.see(
            "ADDED",
            thing("ResourceFlavor", pool, api=KUEUE, namespace="", spec={"nodeLabels": {"pool": pool}}),
        )
    record.see(
        "ADDED",
        cluster_queue(p0=8, p1=8),
        thing("LocalQueue", "main", api=KUEUE, spec={"clusterQueue": "all"}),
    )


@pytest.mark.slow(one_in=50, ci_one_in=13)
@pytest.mark.parametrize("still_runs", [False, True])
@pytest.mark.parametrize("kind", SAMPLES)
def test_each_kind_but_a_service_is_blocked_by_the_loss_of_a_node_that_it_needs(record, kind, still_runs):
    sample = SAMPLES[kind](3, 8)
    text = json.dumps([*sample.written, *sample.children])
    objects = json.loads(text.replace('"completions"', '"completionMode": "Indexed", "completions"'))
    if still_runs:
        record.start(objects)
        record.see("MODIFIED", cordoned(2))
    else:
        record.run(objects, stays=("CronJob", "JobKind", "ClusterTrainingRuntime"))
        record.see("DELETED", node(2))
    assert record.blocked(back=1) == {}
    assert record.blocked() == ({} if kind.startswith(SERVICES) else {"train": {"n2"}})


@pytest.mark.slow(one_in=6, ci_one_in=3)
@pytest.mark.parametrize("gang", GANGS)
def test_only_gangs_that_no_longer_fit_are_blocked_and_equal_gangs_are_tested_once(record, gang):
    for name, size in {"a": 3, "b": 2, "c": 3, "d": 2}.items():
        record.run(gang(name, size))
    record.see("DELETED", node(2))
    totals = set()
    assert record.blocked(on_progress=lambda _, total: totals.add(total)) == {"a": {"n2"}, "c": {"n2"}}
    assert totals == {2}


@pytest.mark.parametrize("gang", [job, native_gang, tree])
def test_a_lowered_quota_blocks_a_job_and_bare_pods(record, gang):
    record.see("ADDED", quota(24))
    record.run(gang("large", 3))
    record.run(gang("small", 2))
    record.see("MODIFIED", quota(16))
    with record.next_runs() as runs:
        (run,) = runs.blocked
        assert (run.job.name, run.blame.changes[0].ref.name) == ("large", "gpus")
        assert "ResourceQuota" in Audience().render(run.first_remedy(SearchBudget()).phrase)


def test_jobs_that_share_a_gang_are_tested_with_the_whole_gang(record):
    record.run([in_team(group("all", 3)), *job("a", 1, **member_of("all")), *job("b", 2, **member_of("all"))])
    record.see("DELETED", node(2))
    assert record.blocked(back=1) == {}
    assert record.blocked() == {"a": {"n2"}, "b": {"n2"}}


@pytest.mark.slow(one_in=4, ci_one_in=2)
@pytest.mark.parametrize("gang", GANGS)
def test_a_gang_that_runs_has_a_next_run_too(record, gang):
    record.start(gang())
    record.see("MODIFIED", cordoned(2))
    assert record.blocked(back=1) == {}
    assert record.blocked() == {"train": {"n2"}}


def next_runs_by_name(record):
    with record.next_runs() as runs:
        return {run.job.name: "once" if run.ran_once else "repeats" for run in runs.blocked}


@pytest.mark.parametrize(
    ("waves", "expected"),
    [
        pytest.param("mon tue wed", {"wed": "repeats"}, id="three in a row"),
        pytest.param("mon tue", {"mon": "once", "tue": "once"}, id="two in a row"),
        pytest.param("a,b,c", dict.fromkeys("abc", "once"), id="a sweep"),
        pytest.param("a,b c,d e,f", dict.fromkeys("abcdef", "once"), id="a sweep in waves"),
        pytest.param("mon a,b tue wed", {"wed": "repeats", "a": "once", "b": "once"}, id="both"),
        pytest.param("t-1 t-2 t-3 t-4,t-5", {"t-5": "repeats"}, id="one overlap"),
        pytest.param("s-bcdfg,s-hjklm,s-npqrs", {"s-npqrs": "once"}, id="a sweep with generated names"),
    ],
)
@pytest.mark.parametrize("gang", [job, pytest.param(native_gang, marks=pytest.mark.slow)])
def test_equal_runs_repeat_if_three_follow_each_other_whatever_their_names(record, gang, waves, expected):
    for wave in waves.split():
        record.run([each for name in wave.split(",") for each in gang(name)])
    record.see("DELETED", node(2))
    assert next_runs_by_name(record) == expected


def test_runs_that_differ_are_no_repeating_job_and_a_third_run_counts_while_it_runs(record):
    record.run(job("mon"))
    record.run(job("other", priorityClassName="system-node-critical"))
    record.run(job("tue"))
    record.see("MODIFIED", cordoned(2))
    assert next_runs_by_name(record) == dict.fromkeys(("mon", "other", "tue"), "once")
    record.see("MODIFIED", node(2))
    record.start(job("wed"))
    record.see("MODIFIED", cordoned(2))
    assert next_runs_by_name(record) == {"wed": "repeats", "other": "once"}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("order", "expected"), [("2 2 2 0", "once"), ("2 0 2 0 2 0", "repeats")])
def test_a_job_that_has_moved_to_another_pool_no_longer_repeats_in_the_old_pool(record, order, expected):
    for day, pool in enumerate(order.split()):
        record.run(job(f"train-2027010{day}", 1, nodeSelector={"pool": f"p{pool}"}))
    record.see("DELETED", node(2))
    assert list(next_runs_by_name(record).values()) == [expected]


@pytest.mark.parametrize(("images", "count"), [("a:1 a:2 r.example:80/a@sha256:0", 1), ("a:1 b:1 c:1", 3)])
def test_runs_of_different_programs_are_different_jobs(record, images, count):
    for name, image in zip("xyz", images.split(), strict=True):
        containers = [pod_spec()["containers"][0] | {"image": image}]
        record.run(job(name, containers=containers))
    record.see("DELETED", node(2))
    assert len(next_runs_by_name(record)) == count


def enforcing(level):
    made = thing("Namespace", "team", namespace="")
    del made["metadata"]["creationTimestamp"]
    made["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": level}
    return made


def changes_of(record):
    with observed(record.folder, record.changes) as cluster:
        return list_changes(cluster, until=Moment(cluster.position, cluster.state.at), with_harmless=True)


@pytest.mark.parametrize(
    ("change", "words"),
    [
        pytest.param(("MODIFIED", enforcing("baseline")), "securityContext", id="baseline"),
        pytest.param(("MODIFIED", enforcing("restricted")), "securityContext", id="restricted"),
        pytest.param(("DELETED", thing("ServiceAccount", "robot")), "ServiceAccount robot", id="account"),
    ],
)
def test_what_the_log_lacks_of_a_pod_is_neither_harm_nor_harmless(record, ganger, change, words):
    record.see("ADDED", thing("ServiceAccount", "default"), thing("ServiceAccount", "robot"))
    record.run(pods("task", 1))
    how, changed = change
    (record.folder / "before.jsonl").write_text("\n".join(map(json.dumps, record.changes)))
    (record.folder / "change.json").write_text(json.dumps(changed))
    record.see(how, changed)

    answer = changes_of(record)
    assert (answer.any_hurt, answer.unexamined, answer.operations[-1].tested) == (False, (), False)
    (note,) = (each for each in answer.notes if "team/task-0 was not fully tested" in each)
    assert words in note
    option = (
        ("-f", "change.json") if how == "MODIFIED" else ("--delete", "serviceaccount/robot", "-n", "team")
    )
    result = ganger("whatif", "--from", "before.jsonl", *option, "-o", "json")
    assert result.code == 0, result.err
    told = json.loads(result.out)
    assert (told["nextRuns"], told["untestedNextRuns"]) == ([], [note])


def test_a_pod_is_judged_by_the_fields_that_the_log_has(record):
    record.run(pods("on-host", 1, hostNetwork=True))
    record.see("MODIFIED", enforcing("baseline"))
    assert record.blocked() == {"on-host-0": {"team"}}


@pytest.mark.parametrize("order", ["level, Pod", "Pod, lower level"])
def test_a_pod_that_ran_under_a_level_leaves_no_doubt(record, order):
    record.see("MODIFIED", enforcing("restricted"))
    record.run(pods("task", 1))
    if order == "Pod, lower level":
        record.see("MODIFIED", enforcing("baseline"))
    answer = changes_of(record)
    assert (answer.any_hurt, answer.untested_operations) == (False, 0)


def test_a_job_that_only_waits_is_not_blocked_and_a_stuck_run_stands_for_the_next(record):
    record.run(job("waits", 2))
    record.run(job("again-bcdfg"))
    record.start(job("runs", 2))
    record.see("ADDED", *job("again-hjklm"))
    record.see("DELETED", node(2))
    assert record.blocked() == {}


def test_the_last_run_of_a_series_counts_and_single_runs_come_last(record):
    for name, size in {"a": 3, "grew-bcdfg": 1, "grew-hjklm": 3, "less-bcdfg": 3, "less-hjklm": 1}.items():
        record.run(job(name, size))
    record.see("DELETED", node(2))
    with record.next_runs() as runs:
        assert [(run.job.name, run.ran_once) for run in runs.blocked] == [("grew-hjklm", False), ("a", True)]


def test_a_group_that_stays_runs_again_with_its_last_pods(record):
    record.run(native_gang(), stays=["PodGroup"])
    record.run(pods("second", 3, **member_of("train")))
    record.see("DELETED", node(2))
    with record.next_runs() as runs:
        assert [(run.ran_once, len(run.tested.case.job.pods)) for run in runs.blocked] == [(False, 3)]


def test_a_finished_job_that_still_exists_is_submitted_again(record):
    finished, *members = record.start(job())
    record.see("MODIFIED", *(each | {"status": {"phase": "Succeeded"}} for each in members))
    record.see("MODIFIED", finished | {"status": {"succeeded": 3, **condition("Complete")}})
    record.see("DELETED", node(2))
    assert record.blocked() == {"train": {"n2"}}


def test_jobs_that_are_named_after_their_pools_are_not_equal(record):
    for pool in ("p0", "p2"):
        record.run(job(pool, 1, nodeSelector={"pool": pool}))
    record.see("DELETED", node(2))
    assert record.blocked() == {"p2": {"n2"}}


def test_a_template_with_a_node_name_needs_that_node(record):
    for name in ("n0", "n2"):
        record.run(job(f"on-{name}", 1, nodeName=name))
    record.see("DELETED", node(2))
    assert record.blocked() == {"on-n2": {"n2"}}


@pytest.mark.parametrize("gang", [job, native_gang])
def test_the_loss_of_all_nodes_is_never_taken_for_no_harm(record, gang):
    record.run(gang())
    record.see("DELETED", *map(node, range(3)))
    with record.next_runs() as runs:
        assert len(runs.blocked) + len(runs.unexamined) == 1


def test_jobs_that_started_at_once_are_told_apart(record):
    for name, pool in {"a": "p0", "b": "p2", "c": "p0"}.items():
        made, member = job(name, 1, nodeSelector={"pool": pool})
        member.update(spec=member["spec"] | {"nodeName": f"n{pool[1]}"}, status={"phase": "Running"})
        record.see("ADDED", made, member)
        record.see("DELETED", member, made)
    record.see("DELETED", node(2))
    assert record.blocked() == {"b": {"n2"}}


def test_a_half_started_job_does_not_hide_the_change(record):
    record.run(job())
    record.see("DELETED", node(2))
    record.see("ADDED", *(half := job("half")))
    record.bind(half[:3])
    assert record.blocked() == {"train": {"n2"}}


@pytest.mark.parametrize("is_suspended", [False, True])
def test_a_cron_job_counts_without_a_run_unless_it_is_suspended(record, is_suspended):
    template = {"spec": job()[0]["spec"]}
    record.see("ADDED", new_job("CronJob", schedule="0 0 1 6 *", suspend=is_suspended, jobTemplate=template))
    record.see("DELETED", node(2))
    assert record.blocked() == ({} if is_suspended else {"train": {"n2"}})


@pytest.mark.parametrize("has_run", [True, False])
def test_a_cron_job_that_outgrew_the_cluster_is_named_before_its_run(record, tmp_path, has_run):
    cron_job = new_job("CronJob", schedule="0 0 1 6 *", jobTemplate={"spec": job()[0]["spec"]})
    record.see("ADDED", cron_job)
    if has_run:
        run = job()
        owned(run[0], cron_job)
        record.run(run)
    cron_job["spec"]["jobTemplate"] = {"spec": job(size=4)[0]["spec"]}
    record.see("MODIFIED", cron_job)

    with observed(tmp_path, record.changes) as cluster:
        answer = list_changes(cluster, until=Moment(cluster.position, cluster.state.at))
        if has_run:
            (edit,) = list_changes(cluster, position=answer.operations[0].position).operations
            assert "parallelism 3" in edit.summary
            assert edit.hurt[0].remedy.proved, edit
    unexplained = "" if has_run else "No change explains why the next run of team/train cannot start."
    assert (answer.any_hurt, ChangesWording(answer).unexplained()) == (has_run, unexplained)


@pytest.mark.parametrize("last_scheduler", [None, "default-scheduler", "other"])
def test_only_a_run_with_the_same_scheduler_shows_that_the_scheduler_exists(record, last_scheduler):
    template = {"spec": job(schedulerName="other")[0]["spec"]}
    cron_job = new_job("CronJob", schedule="0 0 1 6 *", jobTemplate=template)
    record.see("ADDED", cron_job)
    if last_scheduler:
        run = job(schedulerName=last_scheduler)
        owned(run[0], cron_job)
        record.run(run)
    with record.next_runs() as runs:
        assert runs.blocked == ()
        assert ("schedulerName is other" in "".join(runs.unexamined)) == (last_scheduler != "other")


@pytest.mark.parametrize("is_retained", [True, False])
def test_the_deletion_of_its_volume_claim_is_to_blame(record, is_retained):
    volume = thing("PersistentVolume", "disk", namespace="", spec={"capacity": {"storage": "1Gi"}})
    claim = thing("PersistentVolumeClaim", "data", spec={"volumeName": "disk"}, status={"phase": "Bound"})
    claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    unused = thing("PersistentVolumeClaim", "unused", spec={})
    record.see("ADDED", volume, claim, unused)
    record.run(job(volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]))
    claim["metadata"]["deletionTimestamp"] = CREATED
    record.see("MODIFIED", claim)
    record.see("DELETED", claim, unused)
    if not is_retained:
        record.see("DELETED", volume)
    assert record.blocked() == {"train": {"data"}}


def test_the_cause_of_a_next_run_does_not_sound_like_a_wait(record):
    record.run(job())
    daemon_set = thing("DaemonSet", "agent") | {"apiVersion": "apps/v1"}
    record.start([owned(each, daemon_set) for each in pods("agent", 3, restartPolicy="Always")])
    with record.next_runs() as runs:
        assert "DaemonSets" in Audience("team").render(runs.blocked[0].cause.summary)


def test_a_label_that_a_node_has_is_not_called_a_typo(record):
    nodes = [node(index) for index in range(3)]
    for each, pool in zip(nodes, ("train", "trains", "trains"), strict=True):
        each["metadata"]["labels"] = {"pool": pool, "driver": "535"}
    record.see("MODIFIED", *nodes)
    record.run(job(size=1, nodeSelector={"pool": "train", "driver": "535"}))
    nodes[0]["metadata"]["labels"]["driver"] = "550"
    record.see("MODIFIED", nodes[0])
    with record.next_runs() as runs:
        assert "pool=train (2 nodes have trains)" in Audience("team").render(runs.blocked[0].cause.sentence)


def test_jobs_of_a_hidden_or_deleted_namespace_are_left_out(record):
    record.run(job())
    record.see("DELETED", node(2))
    assert record.blocked(sees=lambda subject: "/team/" not in subject) == {}
    record.see("DELETED", thing("Namespace", "team", namespace=""))
    assert record.blocked() == {}


COMPANIONS = [
    pytest.param(
        thing("ResourceClaimTemplate", "own", api="resource.k8s.io/v1", spec={"spec": {"devices": {}}}),
        {"resourceClaims": [{"name": "x", "resourceClaimTemplateName": "own"}]},
        id="claim template",
    ),
    pytest.param(
        thing("PersistentVolumeClaim", "own", spec={"accessModes": ["ReadWriteMany"], "volumeName": "gone"}),
        {"volumes": [{"name": "x", "persistentVolumeClaim": {"claimName": "own"}}]},
        id="volume claim",
    ),
    pytest.param(thing("ServiceAccount", "own"), {"serviceAccountName": "own"}, id="account"),
]


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize("is_separate", [False, True])
@pytest.mark.parametrize(("companion", "fields"), COMPANIONS)
def test_only_what_was_deleted_with_the_job_comes_back(record, companion, fields, is_separate):
    record.see(
        "ADDED",
        thing("ServiceAccount", "default"),
        devices.resource("DeviceClass", "any"),
        devices.pool(devices.gpus(1)),
    )
    own, *objects = record.start([companion, *job(**fields)])
    record.see("DELETED", *objects, *([] if is_separate else [own]))
    record.see("DELETED", *([own] if is_separate else []))
    assert list(record.blocked()) == (["train"] if is_separate else [])


@pytest.mark.parametrize("seen", ["suspended", "admitted", "Pod"])
def test_the_flavor_that_kueue_chose_does_not_stay(record, seen):
    install_kueue(record)
    admitted = job(size=1, labels=QUEUED, nodeSelector={"pool": "p0"})
    if seen == "suspended":
        submitted = job(size=1, labels=QUEUED)[0]
        submitted["spec"]["suspend"] = True
        record.see("ADDED", submitted)
    elif seen == "Pod":
        admitted = pods("train", 1, QUEUED, nodeSelector={"pool": "p0"})
    record.see("ADDED", *admitted)
    record.bind(admitted)
    record.see("DELETED", *admitted, node(0))
    record.see("MODIFIED", cluster_queue(p1=8))
    assert record.blocked() == {}
    record.see("MODIFIED", cluster_queue(p1=4))
    assert list(record.blocked().values()) == [{"all"}]


def test_a_cron_job_without_a_run_has_the_queue_of_its_template(record):
    install_kueue(record)
    template = {"metadata": {"labels": QUEUED}, "spec": job(size=1)[0]["spec"]}
    record.see("ADDED", new_job("CronJob", schedule="0 0 1 6 *", jobTemplate=template))
    record.see("MODIFIED", cluster_queue(p1=4))
    assert record.blocked() == {"train": {"all"}}
    with record.next_runs() as runs:
        unblamed = replace(runs.blocked[0], blamed=RunBlame())
        assert "nominalQuota" in Audience().render(unblamed.first_remedy(SearchBudget()).phrase)


def test_labels_that_a_newer_recorder_adds_to_a_cron_job_are_no_edit(record, tmp_path):
    run = job(size=1)
    cron_job = new_job("CronJob", schedule="0 0 1 6 *", jobTemplate={"spec": run[0]["spec"]})
    owned(run[0], cron_job)["metadata"]["labels"] = QUEUED
    record.see("ADDED", cron_job)
    record.run(run)
    cron_job["spec"]["jobTemplate"]["metadata"] = {"labels": QUEUED}
    record.see("MODIFIED", cron_job)

    with observed(tmp_path, record.changes) as cluster:
        case = Case(cluster, cluster.state, cluster.state.at, Ref("CronJob", "team", "train"))
        assert list(changes_before_next_run(case)) == []


@pytest.mark.parametrize("limit", [1, 2])
def test_a_cron_job_is_in_doubt_if_finished_jobs_fill_their_quota(record, limit):
    finished = job()[0] | {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    cron_job = new_job("CronJob", schedule="0 0 1 6 *", jobTemplate={"spec": finished["spec"]})
    hard = {"hard": {"count/jobs.batch": str(limit)}}
    quota = thing("ResourceQuota", "jobs", spec=hard, status=hard | {"used": {"count/jobs.batch": "1"}})
    record.see("ADDED", cron_job, owned(finished, cron_job), quota)
    with record.next_runs() as runs:
        assert ("has no count/jobs.batch left" in "".join(runs.unexamined)) == (limit == 1)


def test_devices_that_were_not_read_leave_the_run_untested(record):
    template, fields = COMPANIONS[0].values
    record.run([template, *job(**fields)])
    with record.next_runs() as runs:
        assert runs.blocked == ()
        assert "kubectl get resourceslices" in runs.unexamined[0]


def test_what_the_deadline_leaves_is_named(record):
    record.run(job())
    with record.next_runs(SearchBudget(stop=lambda: True)) as runs:
        assert runs.unexamined == (NONE_TESTED,)
    begun = []
    with record.next_runs(
        SearchBudget(stop=lambda: bool(begun)), on_progress=lambda *_: begun.append(1)
    ) as runs:
        assert runs.unexamined == (
            "The next run of Job team/train was not fully tested: the deadline has passed.",
        )


@pytest.fixture
def ganger(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Ganger(capsys, monkeypatch)


@pytest.mark.parametrize("change", ["--drain n1", "--delete node/n1", "-f quota.json"])
def test_whatif_names_only_the_runs_that_its_change_blocks(record, ganger, tmp_path, change):
    record.see("ADDED", quota(24))
    for name, size in [("blocked-before", 3), ("pair", 2), ("pair", 2), ("single", 1)]:
        record.run(job(name, size))
    record.see("DELETED", node(2))
    (tmp_path / "watch.jsonl").write_text("\n".join(map(json.dumps, record.changes)))
    (tmp_path / "quota.json").write_text(json.dumps(quota(8)))
    result = ganger("whatif", "--from", "watch.jsonl", *change.split())
    assert result.code == 0
    assert "would keep Job team/pair from starting again" in " ".join(result.out.split())
    assert "blocked-before" not in result.out
    assert "team/single" not in result.out
    assert "The next run of Job team/pair could not start: " in result.out


@pytest.mark.parametrize("gang", [native_gang, labelled_gang, tree])
@pytest.mark.parametrize("is_pruned", [False, True])
def test_whatif_names_the_next_run_in_a_simulated_log(ganger, tmp_path, gang, is_pruned):
    def run(*words):
        result = ganger(*words)
        assert result.code == 0, result.err
        return result.out

    objects = [*map(node, range(3)), *gang()]
    for each in objects:
        each["metadata"]["annotations"] = {"ganger.dev/run-seconds": "600"}
        del each["metadata"]["uid"]
    (tmp_path / "all.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    run("apply", "-f", "all.json")
    created = len(run("log", "export").splitlines())
    run("run", "--until-settled", "--virtual-time")
    (tmp_path / "log.jsonl").write_text(
        run("log", "export", *(("--since", str(created)) if is_pruned else ()))
    )
    answer = json.loads(run("whatif", "--from", "log.jsonl", "--cordon", "n0", "-o", "json"))
    assert [each["job"].partition("/")[2] for each in answer["nextRuns"]] == ["team/train"]
    assert answer["untestedNextRuns"] == []


def whatif_runs(record, ganger, *change):
    (record.folder / "watch.jsonl").write_text("\n".join(map(json.dumps, record.changes)))
    return json.loads(ganger("whatif", "--from", "watch.jsonl", *change, "-o", "json").out)["nextRuns"]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("still_runs", [True, False])
def test_whatif_names_the_next_run_that_needs_a_deleted_storage_class(record, ganger, still_runs):
    scratch = thing("StorageClass", "scratch", api="storage.k8s.io/v1", namespace="")
    record.see("ADDED", scratch | {"provisioner": "disks", "volumeBindingMode": "WaitForFirstConsumer"})
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    volume = {"ephemeral": {"volumeClaimTemplate": {"spec": claim | {"storageClassName": "scratch"}}}}
    (record.start if still_runs else record.run)(job(size=1, volumes=[{"name": "tmp", **volume}]))
    (run,) = whatif_runs(record, ganger, "--delete", "storageclass/scratch")
    assert run["job"] == "Job/team/train"
    assert "scratch" in run["because"]


@pytest.mark.parametrize(("kind", "blocks"), [("Deployment", True), ("Job", False), ("Pod", True)])
def test_whatif_names_the_next_run_whose_nodes_a_new_object_takes_for_good(record, ganger, kind, blocks):
    record.run(job())
    if kind == "Pod":
        (new,) = pods("serve", 1, restartPolicy="Always")
    else:
        sample = next(each for each in SAMPLES if each.partition(".")[0] == kind)
        new = json.loads(json.dumps(SAMPLES[sample](1, 8).written[0]).replace("train", "serve"))
    (record.folder / "new.json").write_text(json.dumps(new))
    runs = whatif_runs(record, ganger, "-f", "new.json")
    assert [each["job"] for each in runs] == (["Job/team/train"] if blocks else [])


def test_whatif_tests_the_cron_jobs_of_a_dump(ganger, tmp_path):
    cron_job = new_job("CronJob", schedule="0 0 1 6 *", jobTemplate={"spec": job()[0]["spec"]})
    dump = {"apiVersion": "v1", "kind": "List", "items": [*map(node, range(3)), cron_job]}
    (tmp_path / "dump.json").write_text(json.dumps(dump))
    assert (
        "The next run of CronJob team/train could not"
        in ganger("whatif", "--from", "dump.json", "--drain", "n1").out
    )


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("deleted", ["localqueue/main", "clusterqueue/all"])
def test_whatif_names_the_next_run_whose_queue_is_deleted(record, ganger, deleted):
    install_kueue(record)
    template = {"metadata": {"labels": QUEUED}, "spec": job(size=1)[0]["spec"]}
    record.see("ADDED", new_job("CronJob", schedule="0 0 1 6 *", jobTemplate=template))
    (run,) = whatif_runs(record, ganger, "--delete", deleted, "-n", "team")
    assert deleted.partition("/")[2] in run["because"]
    missing = ganger("whatif", "--from", "watch.jsonl", "--delete", f"{deleted}-2", "-n", "team")
    assert missing.code == 2
    assert "not found" in missing.err
