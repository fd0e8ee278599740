"""What `why` says of the line in which a job waits."""

from ganger.domain.findings.phrase import Audience
from ganger.queries.why.question import why_job
from support.objects.job_objects import NODE, batch_job, owned
from support.questions.asking import answer, case_of
from support.questions.creating import spec_of, thing
from support.running.observed import refused

TRAIN = "Job/team/train"


def job(name, cpu, minute=0, namespace="team", **fields):
    spec = spec_of({"cpu": str(cpu)}, **fields)
    owner = batch_job(name, template={"spec": spec})
    pod = owned(thing("Pod", f"{name}-0", spec=spec, status={"phase": "Running"}), owner)
    for each in (owner, pod):
        each["metadata"] |= {"namespace": namespace, "creationTimestamp": f"2026-01-01T00:{minute:02}:00Z"}
    return owner, pod if "nodeName" in fields else refused(
        pod, "0/1 nodes are available: 1 Insufficient cpu."
    )


def headline(*objects):
    return answer([NODE, *objects], TRAIN).findings[0]


def test_a_job_in_a_line_is_told_the_jobs_ahead_and_the_users():
    running = *job("small", 16, nodeName="n"), *job("large", 48, nodeName="n")
    ahead = *job("older", 8, 1), *job("urgent", 8, 3, priority=5, preemptionPolicy="Never")
    elsewhere = job("elsewhere", 8, 1, nodeSelector={"pool": "other"})
    found = headline(*running, *ahead, *elsewhere, *job("train", 8, 2), *job("younger", 8, 4))
    assert found.summary == "it waits its turn; its Pod does not fit"
    assert found.clauses[1:3] == (
        "3 other jobs wait for these nodes, 2 are ahead by priority or age: Job urgent, Job older",
        "cpu is used by Job large (48), Job small (16)",
    )


def test_a_job_does_not_wait_its_turn_behind_jobs_of_lower_priority():
    running, train = job("large", 64, nodeName="n", priority=9), job("train", 8, 2, priority=5)
    found = headline(*running, *job("low", 8, 1), *train)
    assert found.summary == "its Pod does not fit"
    assert "cpu is used by Job large (64)" in found.clauses


def test_no_turn_comes_behind_pods_that_never_end():
    _, server = job("server", 64, nodeName="n", restartPolicy="Always")
    del server["metadata"]["ownerReferences"]
    assert headline(server, *job("older", 8), *job("train", 8, 2)).summary == "its Pod does not fit"


def test_no_turn_comes_for_a_job_that_is_larger_than_the_nodes():
    found = headline(*job("large", 64, nodeName="n"), *job("older", 8), *job("train", 65, 2))
    assert found.summary == "its Pod does not fit, even if all other jobs end"


def test_a_tenant_sees_no_names_of_other_namespaces_in_the_line():
    others = *job("secret-a", 64, 0, "other", nodeName="n"), *job("secret-b", 8, 1, "other")
    with case_of([NODE, *others, *job("train", 8, 2)], TRAIN) as case:
        text = why_job(case.cluster, case.ref, sees=Audience.tenant("team").sees).findings[0].text
    assert "1 is ahead by priority or age: a Job in another namespace" in text
    assert "secret" not in text


def test_new_nodes_leave_room_for_a_whole_node_pod_however_small_rivals_are_spread():
    rivals = [each for name in "abc" for each in job(name, 1, 3)]
    told = answer([NODE, *job("large", 64, nodeName="n"), *job("train", 64, 2), *rivals], TRAIN, forks=200)
    assert (told.would_help[0].change, told.would_help[0].proved) == ("add 4 nodes like n", True)


def test_new_nodes_cover_the_jobs_that_a_raised_resource_quota_lets_in():
    hard = {"requests.cpu": "64"}
    quota = thing("ResourceQuota", "cpu", spec={"hard": hard}, status={"hard": hard, "used": hard})
    without_pods = [job(name, 64, 2)[0] for name in ("train", "rival")]
    told = answer([NODE, quota, *job("large", 64, nodeName="n"), *without_pods], TRAIN, forks=200)
    (both,) = (each for each in told.would_help if each.kind == "raiseQuota+addNodes")
    assert both.proved
    assert both.change.endswith("to 192, which also covers 1 other waiting job, and add 2 nodes like n")


def test_pods_with_a_host_port_get_nodes_behind_a_long_line():
    waiting = [job(name, 1, 2) for name in ("train", *(f"rival{number}" for number in range(40)))]
    for _, pod in waiting:
        pod["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    objects = [NODE, *job("large", 64, nodeName="n"), *(each for pair in waiting for each in pair)]
    first = answer(objects, TRAIN, forks=2000).would_help[0]
    assert (first.change, first.proved) == ("add 41 nodes like n", True)
