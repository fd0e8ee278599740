"""Trials, the planned Pods of a job, its remedies, and whether it would start before it is submitted."""

import json

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.errors import BadRequest
from ganger.domain.kube.phrase import Audience
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject
from ganger.interpreting.findings.finding import Effect, Finding, Loss, Remedy
from ganger.interpreting.findings.harm import ranked_remedies
from ganger.interpreting.findings.remedy_kinds import Fix, Harm, RemedyKind
from ganger.trial.admitted_gangs import ALL_ROLES, QueueAdditions
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.whatif import whatif
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.case.edit_commands import kubectl_commands_for
from ganger.why.case.planned_pods import _JobPlanner, plan_job_with_all_pods
from ganger.why.checks.runner import findings_of
from ganger.why.remedies.proving import with_remedies
from ganger.why.remedies.side_effects import with_side_effects
from support.questions.creating import case_of, job, spec_of, thing

GPU = "nvidia.com/gpu"
ONE_GPU = spec_of({GPU: "1"}, {GPU: "1"})
TAINT = {"key": "pool", "value": "ml", "effect": "NoSchedule"}


def node(name, gpus=1, **spec):
    room = {"cpu": "8", "memory": "8Gi", "pods": "10", GPU: str(gpus)}
    return thing("Node", name, namespace="", spec=spec, status={"allocatable": room, "capacity": room})


def pod_of(owner, number, on=None, namespace="team"):
    spec, status = (ONE_GPU, {}) if on is None else ({**ONE_GPU, "nodeName": on}, {"phase": "Running"})
    made = thing("Pod", f"{owner}-{number}", namespace=namespace, spec=spec, status=status)
    reference = {"apiVersion": "batch/v1", "kind": "Job", "name": owner, "uid": f"uid-{owner}"}
    made["metadata"]["ownerReferences"] = [{**reference, "controller": True}]
    return made


def quota(gpus):
    return thing("ResourceQuota", "cap", spec={"hard": {f"requests.{GPU}": str(gpus)}})


def helps(case, budget=None, sees=lambda subject: True):
    found = with_remedies(case, findings_of(case), budget or SearchBudget())
    return {each.change: each for each in render_remedies(found.remedies, Audience("team", sees))}


def test_plan_groups_pending_and_uncreated_pods_of_job_into_one_gang(tmp_path):
    with case_of(tmp_path, node("a"), job(ONE_GPU, 4), pod_of("train", 0, "a"), pod_of("train", 1)) as case:
        before, plan = case.state.position, plan_job_with_all_pods(case)
        assert (len(plan.pods), len(plan.roles), plan.trial.state.groups[plan.gang].min_count) == (3, 2, 3)
        assert (case.state.position, len(case.state.pods)) == (before, 2)


def test_planned_pods_fit_tainted_node_with_tolerations_from_queue(tmp_path):
    with case_of(tmp_path, node("a", 2, taints=[TAINT]), job(ONE_GPU)) as case:
        plans = (
            plan_job_with_all_pods(case),
            _JobPlanner(case, {ALL_ROLES: QueueAdditions({}, [TAINT])}).plan(),
        )
        assert [each.trial.decide(each.entity).binds_all_tried_pods for each in plans] == [False, True]


def test_job_with_more_than_20000_pods_is_not_planned(tmp_path):
    with case_of(tmp_path, node("a"), job(ONE_GPU, 10**9)) as case:
        assert "more than 20,000 Pods" in plan_job_with_all_pods(case).reason


def test_trial_edit_drops_pending_pods_of_job_and_deletion_drops_all(tmp_path):
    resize = ChangeObject("Job.batch", "team/train", lambda made: made["spec"].update(parallelism=2))
    with case_of(tmp_path, node("a"), job(ONE_GPU, 4), pod_of("train", 0, "a"), pod_of("train", 1)) as case:
        smaller = case.after_edits([resize]).job
        assert (len(smaller.bound), smaller.pending, smaller.wanted) == (1, [], 2)
        assert not case.after_edits([DeleteObject("Job.batch", "team/train")]).state.pods
        assert case.after_edits([DeleteObject("Job.batch", "team/other")]) is None


def test_toleration_remedy_targets_job_template(tmp_path):
    pods = pod_of("train", 0), pod_of("train", 1)
    with case_of(tmp_path, node("a", 2, taints=[TAINT]), job(ONE_GPU), *pods) as case:
        change = "add a toleration for pool=ml:NoSchedule to the template of Job train, and submit it again"
        assert helps(case)[change].proved


def test_delete_remedy_names_rival_job_and_never_the_job_itself(tmp_path):
    rival = job(ONE_GPU, name="rival"), pod_of("rival", 0, "b"), pod_of("rival", 1, "b")
    own = job(ONE_GPU, 3), pod_of("train", 0, "a"), pod_of("train", 1), pod_of("train", 2)
    with case_of(tmp_path, node("a"), node("b", 2), *rival, *own) as case:
        found = helps(case)
    assert [each.change for each in found.values() if each.kind == "delete"] == ["delete Job rival"]
    assert found["delete Job rival"].commands == ("kubectl delete job.batch rival -n team",)
    assert found["lower parallelism of Job train from 3 to 1"].proved


def test_no_remedy_makes_job_preempt_its_own_pods(tmp_path):
    with case_of(tmp_path, node("a"), job(ONE_GPU), pod_of("train", 0, "a"), pod_of("train", 1)) as case:
        assert [each.kind for each in helps(case).values()] == ["waitForJobs", "addNodes", "lowerMinimum"]


def test_remedy_hides_name_of_job_in_another_namespace(tmp_path):
    rival = job(ONE_GPU, 1, name="secret", namespace="other"), pod_of("secret", 0, "a", "other")
    with case_of(tmp_path, node("a"), *rival, job(ONE_GPU, 1), pod_of("train", 0)) as case:
        found = helps(case, sees=lambda subject: "/other/" not in subject)
    assert found["delete a Job in another namespace"].proved
    assert "secret" not in repr(found)


def test_insufficient_remedy_is_unproved_and_names_remaining_obstacle(tmp_path):
    with case_of(tmp_path, node("a"), quota(1), job(ONE_GPU), pod_of("train", 0, "a")) as case:
        found = {each.kind: each for each in helps(case).values()}
    assert (found["raiseQuota"].proved, found["addNodes"].proved) == (False, False)
    assert "needs a node with 1 nvidia.com/gpu" in found["raiseQuota"].remains
    assert "ResourceQuota cap has 0 free" in found["addNodes"].remains
    assert found["lowerMinimum"].proved


def test_no_remedy_is_proved_with_zero_search_budget(tmp_path):
    with case_of(tmp_path, node("a", 2), quota(1), job(ONE_GPU), pod_of("train", 0, "a")) as case:
        found = with_remedies(case, findings_of(case), SearchBudget(0))
    assert found.not_tried
    assert [each.proved for each in found.remedies].count(False) == len(found.remedies) > 0


def run_whatif(folder, objects, *manifests):
    with case_of(folder, *objects) as case:
        return whatif(case.cluster, lambda fork: apply_to_fork(fork, json.loads(json.dumps(manifests))))


IN_QUEUE = job(ONE_GPU)
IN_QUEUE["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "main"}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("objects", "manifest", "starts", "stages"),
    [
        pytest.param([node("a", 2)], job(ONE_GPU), True, [], id="room"),
        pytest.param([node("a")], job(ONE_GPU), False, ["scheduling"], id="no room"),
        pytest.param([node("a", 2), quota(1)], job(ONE_GPU), False, ["creation"], id="quota"),
        pytest.param([node("a"), quota(1)], job(ONE_GPU), False, ["creation", "scheduling"], id="both"),
        pytest.param([node("a", 2)], job(ONE_GPU, suspend=True), False, ["controller"], id="suspended"),
        pytest.param([node("a", 2)], IN_QUEUE, None, [], id="queue"),
        pytest.param([node("a", 2)], job({**ONE_GPU, "schedulerName": "x"}), None, [], id="scheduler"),
    ],
)
def test_whatif_reports_whether_job_would_start_and_blocking_stages(
    tmp_path, objects, manifest, starts, stages
):
    (told,) = run_whatif(tmp_path, objects, manifest).submitted
    assert (told.kind, told.namespace, told.name, told.starts) == ("Job", "team", "train", starts)
    assert [each.stage for each in told.findings if each.status == "wouldBlock"] == stages


@pytest.mark.parametrize(("gpus", "started", "waiting"), [(3, 2, []), (2, 0, ["Job/team/train"])])
def test_whatif_schedules_missing_pods_if_raised_quota_is_enough(tmp_path, gpus, started, waiting):
    found = run_whatif(
        tmp_path, [node("a", 3), quota(1), job(ONE_GPU, 3), pod_of("train", 0, "a")], quota(gpus)
    )
    assert [each.changed.verdict for each in found.differences] == ["Scheduled"] * started
    assert [each.entity for each in found.still_waiting] == waiting


def test_whatif_rejects_job_with_invalid_template(tmp_path):
    with pytest.raises(BadRequest, match=r'Job "train" is invalid: spec\.template'):
        run_whatif(tmp_path, [node("a")], job({}))


def test_add_nodes_remedy_uses_zone_of_bound_persistent_volume(tmp_path):
    zone = "topology.kubernetes.io/zone"
    east, west = node("a"), node("b", 0)
    east["metadata"]["labels"], west["metadata"]["labels"] = {zone: "east"}, {zone: "west"}
    terms = [{"matchExpressions": [{"key": zone, "operator": "In", "values": ["west"]}]}]
    place = {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    disk = thing("PersistentVolume", "disk", namespace="", spec=place, status={"phase": "Bound"})
    claim = thing("PersistentVolumeClaim", "data", spec={"volumeName": "disk"}, status={"phase": "Bound"})
    claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    spec = {**ONE_GPU, "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    pod = {**pod_of("train", 0), "spec": spec}
    with case_of(tmp_path, east, west, disk, claim, job(spec, 1), pod) as case:
        assert "add a node like a, but in zone west" in helps(case)


def workload(kind, spec, replicas, **more):
    wanted = {"replicas": replicas, "template": {"spec": spec}, **more}
    return thing(kind, "train", api="apps/v1", spec=wanted)


def owned(manifest, owner, **fields):
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"controller": True}
    reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
    return {**manifest, "metadata": {**manifest["metadata"], "ownerReferences": [reference]}, **fields}


def test_no_remedy_is_proved_for_statefulset_claim_without_storage_class(tmp_path):
    asked = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    top = workload(
        "StatefulSet", ONE_GPU, 2, volumeClaimTemplates=[{"metadata": {"name": "d"}, "spec": asked}]
    )
    volumes = [{"name": "d", "persistentVolumeClaim": {"claimName": "d-train-0"}}]
    pod = owned(pod_of("train", 0), top, spec={**ONE_GPU, "volumes": volumes})
    claim = thing("PersistentVolumeClaim", "d-train-0", spec=asked)
    with case_of(tmp_path, node("a", 2), top, pod, claim, kind="StatefulSet") as case:
        assert plan_job_with_all_pods(case).left_out == ("its volume d has no known StorageClass",)
        assert not any(each.proved for each in helps(case).values())


@pytest.mark.parametrize(("nodes", "is_enough"), [("a", False), ("ab", True)])
def test_lower_request_remedy_is_proved_only_if_all_replicas_fit(tmp_path, nodes, is_enough):
    large = spec_of({GPU: "2"}, {GPU: "2"})
    top = workload("StatefulSet", large, 2)
    old = owned(pod_of("train", 0, "a"), top, spec={**spec_of(), "nodeName": "a"})
    new = owned(pod_of("train", 1), top, spec=large)
    with case_of(tmp_path, *map(node, nodes), top, old, new, kind="StatefulSet") as case:
        (lower,) = (each for text, each in helps(case).items() if text.startswith("lower the request"))
        assert lower.proved is is_enough
        assert lower.change.endswith("then delete its waiting Pods, if it can run with 1 nvidia.com/gpu")


def remedy(kind, *lost, proved=True, **fields):
    loses = [Loss(subject="Job/a/b", exact_gpus=gpus, pods=pods, run_seconds=run) for gpus, pods, run in lost]
    return Remedy(kind=kind, phrase=(), proved=proved, loses=tuple(loses), **fields)


def ranked(remedies, code="creation.limitRange", needs_repair=False):
    finding = Finding(code=code, status=Effect.BLOCKS, summary=(), clauses=(), remedies=tuple(remedies))
    return ranked_remedies([finding], needs_repair=needs_repair)


@pytest.mark.parametrize("undoes_change", [True, False])
def test_only_a_tested_undoing_comes_before_the_cure_of_an_autoscaler(undoes_change):
    cure = remedy(Fix.SCALE_UP, proved=False, is_exact_repair=True)
    tested = remedy(Fix.SHRINK_SERVICE, undoes_change=undoes_change)
    assert ranked([cure, tested], "scheduling.noScaleUp")[0] == (tested if undoes_change else cure)


def test_remedies_are_ordered_by_harm():
    ordered = [
        remedy(Fix.DELETE, (8, 8, 900), stops_no_work=True),
        remedy(Fix.CORRECT_VALUE),
        remedy(Fix.WAIT_FOR_JOBS),
        remedy(Fix.UNCORDON),
        remedy(Fix.FIX_IMAGE, proved=False),
        remedy(Fix.RAISE_QUOTA),
        remedy(RemedyKind.combined([Fix.UNCORDON, Fix.ADD_NODES])),
        remedy(Fix.USE_QUEUE),
        remedy(Fix.LOWER_MINIMUM),
        remedy(Fix.LOWER_REQUEST),
        remedy(Fix.USE_POLICY_GPU, proved=False),
        remedy(Fix.RESUBMIT, proved=False),
        remedy(Fix.DELETE_POLICY),
        remedy(Fix.RAISE_QUOTA, (8, 1, 900), is_exact_repair=True, is_detail=True),
        remedy(Fix.TOLERATE, misplaces=True, is_detail=True),
        remedy(Fix.RAISE_PRIORITY, (1, 1, 0), is_detail=True),
        remedy(Fix.RAISE_QUOTA, (4, 4, 900), is_detail=True),
        remedy(Fix.DELETE, (4, 4, 10), is_detail=True),
        remedy(Fix.DELETE, (8, 1, 0), is_detail=True),
    ]
    assert ranked(ordered[::-1]) == ordered


def test_kinds_differ_even_if_they_share_a_json_name():
    kinds = [each for each in vars(Fix).values() if isinstance(each, RemedyKind)]
    assert len(set(kinds)) == len(kinds)
    both = RemedyKind.combined([Fix.TOLERATE_FOR_ALL, Fix.ADD_NODES])
    assert both.json_name == "tolerate+addNodes"
    assert both.includes(Fix.TOLERATE_FOR_ALL)
    assert not both.includes(Fix.TOLERATE)


def test_kind_of_a_plugin_ranks_by_its_own_harm():
    ordered = [
        remedy(Fix.ADD_NODES),
        remedy(RemedyKind("moveJob", Harm.RECREATES)),
        remedy(Fix.DELETE_POLICY),
    ]
    assert ranked(ordered[::-1]) == ordered


def test_default_answer_hides_futile_and_inferior_remedies():
    def shown(*remedies, **options):
        return [
            each.kind.json_name
            for each in ranked(remedies, "scheduling.resources", **options)
            if not each.is_detail
        ]

    nodes, smaller, rival = remedy(Fix.ADD_NODES), remedy(Fix.LOWER_REQUEST), ("Job/a/rival",)
    not_enough, in_vain = remedy(Fix.UNCORDON, remains=("x",)), remedy(Fix.DELETE, (1, 1, 0), rivals=rival)
    assert shown(smaller, not_enough, in_vain, nodes) == ["addNodes"]
    half, less = (remedy(Fix.LOWER_MINIMUM, before="8", after=each) for each in "43")
    assert shown(nodes, half, needs_repair=True) == ["lowerMinimum", "addNodes"]
    assert shown(less, nodes, needs_repair=True) == ["addNodes"]
    assert shown(less, needs_repair=True) == ["lowerMinimum"]
    assert shown(nodes, remedy(Fix.DROP_PLACEMENT), remedy(Fix.WAIT_FOR_JOBS)) == [
        "waitForJobs",
        "dropConstraint",
    ]
    assert shown(not_enough, in_vain) == ["uncordon"]
    assert shown(nodes, remedy(Fix.DELETE, (1, 1, 0), rivals=rival, stops_no_work=True)) == [
        "delete",
        "addNodes",
    ]


def test_remedy_reports_pods_and_gpus_that_other_jobs_lose(tmp_path):
    others = pod_of("rival", 0, "a", "other"), pod_of("eval", 0, namespace="other")
    with case_of(tmp_path, node("a"), job(ONE_GPU, 1), pod_of("train", 0), *others) as case:
        deletion = Remedy(kind=Fix.DELETE, phrase=(), edits=(DeleteObject("Pod", "other/rival-0"),))
        remedies = [with_side_effects(case, deletion)]
        (shown,) = render_remedies(remedies, Audience("team"))
        (hidden,) = render_remedies(remedies, Audience("team", lambda subject: "/other/" not in subject))
    assert [(each.subject, each.pods, each.exact_gpus) for each in shown.loses] == [("Job/other/rival", 1, 1)]
    assert shown.others == "stops 1 Pod with 1 GPU"
    assert (hidden.loses, hidden.gains, hidden.others) == ((), (), "stops 1 Pod")


def test_no_remedy_stops_a_pod_of_the_job_itself(tmp_path):
    with case_of(tmp_path, node("a"), job(ONE_GPU, 2), pod_of("train", 0, "a"), pod_of("train", 1)) as case:
        deletion = Remedy(kind=Fix.DELETE, phrase=(), edits=(DeleteObject("Pod", "team/train-0"),))
        assert with_side_effects(case, deletion) is None
        assert (
            with_side_effects(case, Remedy(kind=Fix.RAISE_PRIORITY, phrase=(), evicts=("team/train-0",)))
            is None
        )


def test_node_commands_are_given_only_if_they_cover_the_whole_change(tmp_path):
    def clear(made):
        made["spec"] = {}
        made["metadata"]["labels"] = {"pool": "ml"}

    broken = node("b", taints=[{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}])
    with case_of(tmp_path, node("a", unschedulable=True, taints=[TAINT]), broken, job(ONE_GPU, 1)) as case:
        commands = kubectl_commands_for(case, [ChangeObject("Node", "a", clear)])
        assert tuple(each.text for each in commands) == (
            "kubectl uncordon a",
            "kubectl taint node a pool:NoSchedule-",
            "kubectl label node a pool=ml --overwrite",
        )
        assert kubectl_commands_for(case, [ChangeObject("Node", name, clear) for name in "ab"]) == ()
