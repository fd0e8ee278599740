"""A cause leads its consequences, a simulation is no event, a delay ends, and a remedy fits the spec."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.why.question import why_job
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job, owned, pod, replicated
from support.questions.asking import case_of, codes
from support.questions.creating import CREATED, spec_of, thing
from support.running.observed import added, observed, refused

LONG = 1200


def after(seconds):
    return rfc3339(parse_rfc3339(CREATED) + seconds * SECOND)


def ask(objects, seconds=LONG):
    """Ask about the first object, so many seconds after its creation."""
    with case_of([NODE, *objects], f"{objects[0]['kind']}/team/train") as case:
        now = parse_rfc3339(after(seconds))
        return why_job(case.cluster, case.ref, now=now, budget=SearchBudget(200))


def ask_log(folder, changes, seconds=LONG):
    """Ask about the first object of a watch."""
    ref = Ref(changes[0]["object"]["kind"], "team", "train")
    with observed(folder, [*added(NODE, OTHER), *changes]) as cluster:
        return why_job(cluster, ref, now=parse_rfc3339(after(seconds)), budget=SearchBudget(200))


def advice(told):
    return " | ".join(each.change for each in told.would_help)


def warning(about, reason, message, seconds=0):
    involved = {key: about[key] for key in ("apiVersion", "kind")}
    involved |= {key: about["metadata"][key] for key in ("name", "namespace", "uid")}
    fields = {"type": "Warning", "reason": reason, "message": message, "lastTimestamp": after(seconds)}
    return thing("Event", reason.lower(), involvedObject=involved, **fields)


# Siblings


PAIR = batch_job(parallelism=2, completions=2)


def in_init_container():
    made = pod("train-1", PAIR)
    made["spec"]["initContainers"] = [{"name": "wait", "image": "i"}]
    waits = {"name": "wait", "state": {"running": {"startedAt": CREATED}}}
    return made | {"status": {"phase": "Pending", "startTime": CREATED, "initContainerStatuses": [waits]}}


def test_a_pod_without_a_node_leads_even_if_its_cause_is_unknown():
    head = pod("train-0", PAIR, "Pending")
    head["spec"]["schedulerName"] = "yunikorn"
    told = ask([PAIR, head, in_init_container(), pod("yunikorn-scheduler-1", batch_job("other"))])
    assert told.findings[0].stage == "scheduling"
    assert ("startup.initRunning", "waits") in codes(told)
    assert "init container" not in advice(told)


def test_a_pod_that_was_never_created_leads():
    assert codes(ask([PAIR, in_init_container()]))[0] == ("controller.podsNotMade", "blocks")


def test_an_init_container_is_the_cause_once_all_pods_have_nodes():
    told = ask([PAIR, pod("train-0", PAIR), in_init_container()])
    assert codes(told)[0] == ("startup.initRunning", "waits")
    assert "init container" in advice(told)


# Preemption


def urgent_job(*, nominated=False, victim_ends=False):
    spec = spec_of({"cpu": "64"}, priority=100)
    job, low = batch_job(template={"spec": spec}), batch_job("low")
    waiting = refused(
        owned(thing("Pod", "train-0", spec=spec), job), "0/1 nodes are available: 1 Insufficient cpu."
    )
    if nominated:
        waiting["status"]["nominatedNodeName"] = "n"
    ends = {"deletionTimestamp": after(2 * LONG), "deletionGracePeriodSeconds": 2 * LONG}
    return [job, waiting, low, pod("low-0", low, **(ends if victim_ends else {}))]


@pytest.mark.parametrize("sign", ["nominated", "victim_ends"])
def test_a_job_waits_for_a_preemption_that_has_begun(sign):
    assert codes(ask(urgent_job(**{sign: True})))[0] == ("scheduling.preemption", "waits")


@pytest.mark.parametrize("seconds", [1, LONG])
def test_a_job_lacks_capacity_while_its_scheduler_has_not_preempted(seconds):
    told = ask(urgent_job(), seconds)
    assert codes(told)[0] == ("scheduling.resources", "blocks")
    assert "default-scheduler has not preempted" in told.findings[0].text
    assert (told.verdict, told.outlook) == ("Unschedulable", "waiting")


def test_no_remedy_relies_on_a_preemption_that_does_not_come():
    told = ask(urgent_job())
    assert {"waitForJobs", "addNodes"} <= {each.kind for each in told.would_help}
    assert not any(word in advice(told) for word in ("evict", "preempt", "priority"))


# Delays


OTHER = pod("other", batch_job("other"))
ORDERED = new_job("StatefulSet", replicas=2, template=TEMPLATE)


def leader(ready="True", seconds=0):
    made = pod("train-0", ORDERED)
    reported = {"type": "Ready", "status": ready, "lastTransitionTime": after(seconds)}
    return made | {"status": {"phase": "Running", "startTime": CREATED, "conditions": [reported]}}


@pytest.mark.parametrize(
    ("objects", "seconds", "status"),
    [
        pytest.param([batch_job(), OTHER], 1, "waits", id="just created"),
        pytest.param([batch_job(), OTHER], LONG, "blocks", id="created long ago"),
        pytest.param([batch_job(status={"startTime": after(LONG - 1)}), OTHER], LONG, "waits", id="resumed"),
        pytest.param([ORDERED, leader(), OTHER], LONG, "blocks", id="leader has long been ready"),
        pytest.param([ORDERED, leader(seconds=LONG - 1)], LONG, "waits", id="leader just became ready"),
        pytest.param([ORDERED, leader("False")], LONG, "waits", id="leader is not ready"),
    ],
)
def test_missing_pods_are_expected_for_five_minutes_after_the_last_progress(objects, seconds, status):
    told = ask(objects, seconds)
    assert codes(told)[0] == ("controller.podsNotMade", status)
    assert status == "waits" or "OrderedReady" not in told.findings[0].text


@pytest.mark.parametrize(("cpu", "outlook"), [("1", "waiting"), ("1000", "stuck")])
def test_a_job_that_is_just_starting_is_stuck_if_its_pods_can_never_fit(cpu, outlook):
    assert ask([batch_job(template={"spec": spec_of({"cpu": cpu})}), OTHER], 1).outlook == outlook


@pytest.mark.parametrize(("seconds", "status"), [(LONG + 1, "waits"), (2 * LONG, "blocks")])
def test_a_log_knows_when_a_slow_leader_began_to_run(tmp_path, seconds, status):
    pulling = leader() | {"status": {"phase": "Pending", "startTime": CREATED}}
    changes = [*added(ORDERED, pulling), {"type": "MODIFIED", "object": leader(seconds=LONG)}]
    assert codes(ask_log(tmp_path, changes, seconds))[0] == ("controller.podsNotMade", status)


@pytest.mark.parametrize(("seconds", "status"), [(LONG + 1, "waits"), (2 * LONG, "blocks")])
def test_a_pod_that_succeeds_is_progress(seconds, status):
    job = batch_job(status={"startTime": CREATED, "succeeded": 1})
    job["spec"] |= {"parallelism": 1, "completions": 3}
    ended = {"name": "main", "state": {"terminated": {"exitCode": 0, "finishedAt": after(LONG)}}}
    done = {"phase": "Succeeded", "startTime": CREATED, "containerStatuses": [ended]}
    told = ask([job, pod("train-0", job) | {"status": done}, OTHER], seconds)
    assert codes(told)[0] == ("controller.podsNotMade", status)


@pytest.mark.parametrize(
    ("of_b", "of_c", "is_stuck"), [("Ready", "Complete", True), ("Complete", "Ready", False)]
)
def test_only_roles_behind_an_awaited_end_may_wait_long(of_b, of_c, is_stuck):
    second = replicated("b", 1, 1, dependsOn=[{"name": "a", "status": of_b}])
    third = replicated("c", 1, 1, dependsOn=[{"name": "b", "status": of_c}])
    job = new_job("JobSet", replicatedJobs=[replicated("a", 1, 1), second, third])
    first = batch_job("train-a-0", by=job, labels={"jobset.sigs.k8s.io/replicatedjob-name": "a"})
    told = ask([job, first, pod("train-a-0-0-x", first), OTHER])
    assert ("blocks" in dict(codes(told)).values()) is is_stuck


def test_a_job_may_wait_long_for_the_end_of_an_earlier_role():
    awaited = [{"name": "a", "status": "Complete"}]
    job = new_job("JobSet", replicatedJobs=[replicated("a", 1, 1), replicated("b", 1, 1, dependsOn=awaited)])
    first = batch_job("train-a-0", by=job, labels={"jobset.sigs.k8s.io/replicatedjob-name": "a"})
    told = ask([job, first, pod("train-a-0-0-x", first)])
    assert "blocks" not in dict(codes(told)).values()


def test_the_driver_is_examined_for_missing_executors():
    role = {"cores": 1, "memory": "1g"}
    job = new_job("SparkApplication", image="i", driver=role, executor=role | {"instances": 2})
    told = ask([job, pod("train-driver", job, labels={"spark-role": "driver"}), OTHER])
    assert "the driver has not created 2 executor Pods" in told.findings[0].text
    assert told.would_help[0].commands == ("kubectl logs train-driver --all-containers -n team",)


@pytest.mark.parametrize(("state", "is_stuck"), [("COMPLETED", False), ("FAILED", True)])
def test_executors_that_have_completed_are_not_missing(state, is_stuck):
    role = {"cores": 1, "memory": "1g"}
    job = new_job("SparkApplication", image="i", driver=role, executor=role | {"instances": 2})
    job["status"] = {"applicationState": {"state": "RUNNING"}, "executorState": {"a": state, "b": state}}
    told = ask([job, pod("train-driver", job, labels={"spark-role": "driver"}), OTHER])
    assert (("controller.podsNotMade", "blocks") in codes(told)) is is_stuck


@pytest.mark.parametrize(("seconds", "status"), [(10, "waits"), (LONG, "blocks")])
def test_the_refusal_of_followers_is_the_cause_long_after_their_leader_got_a_node(seconds, status):
    job = new_job("JobSet", replicatedJobs=[replicated("w", 1)])
    child = batch_job("train-w-0", by=job, parallelism=2, completions=2)
    denial = 'Error creating: admission webhook "vpod.kb.io" denied the request'
    message = f"{denial}: follower pod node selector not set"
    pods = [pod("train-w-0-0-old", child, "Failed"), pod("train-w-0-0-new", child)]
    told = ask([job, child, *pods, warning(child, "FailedCreate", message, seconds)], seconds)
    assert ("creation.webhookDenied", status) in codes(told)
    assert ("delete the failed Pod train-w-0-0-old" in advice(told)) is (status == "blocks")


# Remedies


FAILED = batch_job(backoffLimit=0, status=condition("Failed", "BackoffLimitExceeded"))


def out_of_memory(job, spec):
    ended = {"exitCode": 137, "reason": "OOMKilled", "startedAt": CREATED, "finishedAt": CREATED}
    status = {"phase": "Failed", "containerStatuses": [{"name": "main", "state": {"terminated": ended}}]}
    return owned(thing("Pod", "train-0", spec=spec | {"nodeName": "n"}, status=status), job)


@pytest.mark.parametrize("job", [FAILED, batch_job()], ids=["failed", "retrying"])
@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (spec_of(limits={"memory": "1Gi"}), "raise the memory limit of container main"),
        (spec_of(resources={"limits": {"memory": "1Gi"}}), "raise the memory limit in spec.resources"),
        (spec_of({"memory": "1Gi"}), "container main has no memory limit, so node n ran out of memory"),
    ],
)
def test_the_remedy_for_oom_fits_the_limits_of_the_pod(job, spec, expected):
    assert expected in advice(ask([job, out_of_memory(job, spec)], 1))


def test_the_limits_of_a_deleted_pod_are_read_from_the_log(tmp_path):
    killed = out_of_memory(FAILED, spec_of({"memory": "1Gi"}))
    running = killed | {"status": {"phase": "Running", "startTime": CREATED}}
    ends = [("MODIFIED", killed), ("MODIFIED", FAILED), ("DELETED", killed)]
    changes = [*added(batch_job(backoffLimit=0), running), *({"type": how, "object": it} for how, it in ends)]
    assert "container main has no memory limit" in advice(ask_log(tmp_path, changes))


@pytest.mark.parametrize("is_gone", [True, False])
def test_a_failed_job_quotes_its_warning_about_a_pod_once_that_pod_is_gone(is_gone):
    roles = {"Master": {"replicas": 1, "template": TEMPLATE}}
    job = new_job("PyTorchJob", pytorchReplicaSpecs=roles, status=condition("Failed"))
    message = "Error pod train-master-0 container pytorch exitCode: 1 terminated message: "
    pods = [] if is_gone else [pod("train-master-0", job, "Failed")]
    told = ask([job, OTHER, *pods, warning(job, "Error", message)])
    assert any("exitCode: 1" in each.message for each in told.warnings or ()) is is_gone
