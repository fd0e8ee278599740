"""`whatif` refuses what JobSet 0.13, Trainer 2.4 and LeaderWorkerSet 1.0 refuse in `spec.scheduling`."""

import re

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.pods_of_jobs import qualified_kind
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.validation.operators.registry import (
    check_update_of_running_job,
    operator_doubts,
    raise_if_operator_refuses,
)
from ganger.whatif.manifest_checks import validate_submitted_manifest
from support.objects.submitted_manifests import manifest

SET, RUNTIME, LWS = "JobSet", "ClusterTrainingRuntime", "LeaderWorkerSet"
TOP = "spec.scheduling"
POLICY, MODE, RACK = f"{TOP}.schedulingPolicy", f"{TOP}.disruptionMode", f"{TOP}.schedulingConstraints"
ENTRIES, ENTRY = f"{TOP}.replicatedJobs", f"{TOP}.replicatedJobs.1"
TARGETS = f"{ENTRY}.targetReplicatedJobs"
REPLICA, WORKER = f"{TOP}.replica", f"{TOP}.replica.worker"
SIZE = "spec.leaderWorkerTemplate.size"
LEADER_POD = "spec.leaderWorkerTemplate.leaderTemplate.spec"
WORKER_POD = "spec.leaderWorkerTemplate.workerTemplate.spec"
GANG, BASIC, ALL = {"gang": {}}, {"basic": {}}, {"all": {}}
ONE_RACK = {"topology": [{"key": "example.org/rack"}]}
CLAIMS = [{"name": "link", "resourceClaimTemplateName": "link"}]
OTHER_CLAIMS = [{"name": "link", "resourceClaimName": "link"}]
APART = {ENTRIES: [{"targetReplicatedJobs": ["driver"]}, {"targetReplicatedJobs": ["ranks"]}]}
TOGETHER = {ENTRIES: [{"targetReplicatedJobs": ["driver", "ranks"]}]}
PER_JOB = {**APART, f"{ENTRY}.job": {}}
AFTER_DRIVER = [{"name": "driver", "status": "Ready"}]
EXCLUSIVE = {"metadata.annotations": {"leaderworkerset.sigs.k8s.io/exclusive-topology": "rack"}}
DELEGATED = {"metadata.annotations": {"scheduling.k8s.io/group-template-name": "serve"}}
OWNER = {"apiVersion": "example.org/v1", "kind": "Parent", "name": "a", "uid": "a", "controller": True}
OWNED = {"metadata.ownerReferences": [OWNER]}


def job_of(kind, changes):
    """A job with an empty `spec.scheduling`, and `changes`."""

    def template():
        return {"spec": {"containers": [{"name": "main", "image": "i"}]}}

    def replicated(name, pods):
        spec = {"parallelism": pods, "completions": pods, "template": template()}
        return {"name": name, "template": {"spec": spec}}

    jobs = {"replicatedJobs": [replicated("driver", 1), replicated("ranks", 4)]}
    group = {"size": 4, "leaderTemplate": template(), "workerTemplate": template()}
    api, spec = {
        SET: ("jobset.x-k8s.io/v1alpha2", jobs),
        RUNTIME: ("trainer.kubeflow.org/v1alpha1", {"template": {"spec": jobs}}),
        LWS: ("leaderworkerset.x-k8s.io/v1", {"leaderWorkerTemplate": group}),
    }[kind]
    return manifest(kind, {"apiVersion": api, "spec": spec, TOP: {}, **changes})


def shared_rows(kind, spec):
    """The rules that JobSet and Trainer share. `spec` is the path of the JobSet's spec."""
    ranks = f"{spec}.replicatedJobs.1"
    pod = f"{ranks}.template.spec.template.spec"
    priority = {f"{pod}.priorityClassName": "high"}
    return [
        (kind, {POLICY: GANG}, {POLICY: GANG | BASIC}, POLICY),
        (kind, {}, {TOP: []}, TOP),
        (kind, {}, {POLICY: {"gang": True}}, "gang"),
        (kind, {}, {POLICY: {"gang": {"minCount": 2}}}, "gang.minCount"),
        (kind, {}, {POLICY: {"gang": {"minGroupCount": 1}}}, "gang.minGroupCount"),
        (kind, {MODE: ALL}, {POLICY: BASIC}, MODE),
        (kind, {RACK: ONE_RACK}, {RACK: {"topology": [{}]}}, "topology[0].key"),
        (kind, {ENTRIES: []}, {f"{ranks}.dependsOn": AFTER_DRIVER}, TOP),
        (kind, {}, {f"{spec}.startupPolicy.startupPolicyOrder": "InOrder"}, TOP),
        (kind, APART | {f"{ranks}.dependsOn": AFTER_DRIVER}, {TARGETS: []}, "targetReplicatedJobs"),
        (kind, APART, {TARGETS: ["ranks", "rank"]}, "targetReplicatedJobs[1]"),
        (kind, APART, {TARGETS: ["ranks", "driver"]}, "targetReplicatedJobs[1]"),
        (kind, APART, {TARGETS: "ranks"}, "targetReplicatedJobs"),
        (kind, APART, {ENTRIES: APART[ENTRIES][:1]}, "replicatedJobs[1].name"),
        (kind, APART, {f"{ENTRY}.resourceClaims": CLAIMS}, "resourceClaims"),
        (kind, APART, {f"{ENTRY}.schedulingPolicy.gang.minCount": 2}, "gang.minCount"),
        (kind, PER_JOB, {f"{ENTRY}.schedulingPolicy": GANG}, "[1].schedulingPolicy"),
        (
            kind,
            PER_JOB | {f"{ENTRY}.job.disruptionMode": ALL},
            {f"{ENTRY}.job.schedulingPolicy": {}},
            "Policy",
        ),
        (kind, TOGETHER, {f"{ENTRIES}.0.job": {}}, "targetReplicatedJobs"),
        (kind, {}, priority, "priorityClassName"),
        (
            kind,
            APART | priority,
            {ENTRIES: TOGETHER[ENTRIES], f"{ENTRIES}.0.disruptionMode": ALL},
            "ClassName",
        ),
        (kind, {}, {f"{ranks}.template.spec.scheduling.schedulingPolicy": GANG}, "template.spec.scheduling"),
        (kind, {}, {f"{pod}.schedulingGroup.podGroupName": "own"}, "schedulingGroup"),
    ]


JOB_MINIMUM = f"{ENTRY}.job.schedulingPolicy.gang.minCount"
RANKS, RUNTIME_RANKS = "spec.replicatedJobs.1", "spec.template.spec.replicatedJobs.1"
RUNTIME_CLAIMS = f"{RUNTIME_RANKS}.template.spec.template.spec.resourceClaims"
WORKER_MINIMUM = f"{WORKER}.schedulingPolicy.gang.minCount"

# A kind, changes that leave it valid, a further change that does not, and the field that is blamed.
ROWS = [
    *shared_rows(SET, "spec"),
    *shared_rows(RUNTIME, "spec.template.spec"),
    (SET, {POLICY: BASIC}, {f"{RANKS}.dependsOn": AFTER_DRIVER}, TOP),
    (SET, PER_JOB | {JOB_MINIMUM: 4}, {JOB_MINIMUM: 5}, "minCount"),
    (SET, PER_JOB | {JOB_MINIMUM: 4}, {f"{RANKS}.template.spec.completions": 3}, "minCount"),
    (SET, PER_JOB | {JOB_MINIMUM: 1}, {JOB_MINIMUM: 0}, "minCount"),
    (SET, PER_JOB | {f"{RANKS}.replicas": 7}, {f"{RANKS}.replicas": 8}, ENTRIES),
    (RUNTIME, {POLICY: BASIC, f"{RUNTIME_RANKS}.dependsOn": AFTER_DRIVER}, {POLICY: GANG}, TOP),
    (RUNTIME, PER_JOB, {JOB_MINIMUM: 4}, "minCount"),
    (RUNTIME, PER_JOB, {f"{RUNTIME_RANKS}.replicas": 2}, "[1].job"),
    (RUNTIME, {}, {"spec.podGroupPolicy.coscheduling": {}}, "podGroupPolicy"),
    (RUNTIME, {}, {"spec.template.spec.scheduling": {}}, "template.spec.scheduling"),
    (
        RUNTIME,
        PER_JOB | {f"{ENTRY}.job.resourceClaims": CLAIMS, RUNTIME_CLAIMS: CLAIMS},
        {RUNTIME_CLAIMS: OTHER_CLAIMS},
        "job.resourceClaims[0].name",
    ),
    (LWS, {}, {REPLICA: []}, REPLICA),
    (LWS, {}, {"spec.startupPolicy": "LeaderReady"}, "startupPolicy"),
    (LWS, {RACK: ONE_RACK, "spec.startupPolicy": "LeaderReady"}, {POLICY: GANG}, "startupPolicy"),
    (LWS, {f"{REPLICA}.disruptionMode": ALL}, {f"{REPLICA}.schedulingPolicy": BASIC}, "disruptionMode"),
    (LWS, {MODE: ALL, POLICY: GANG}, {POLICY: None}, MODE),
    (LWS, {}, {f"{REPLICA}.schedulingPolicy.gang.minCount": 4}, "minCount"),
    (LWS, {}, {f"{REPLICA}.schedulingPolicy.gang.minGroupCount": 1}, "minGroupCount"),
    (LWS, {}, {f"{REPLICA}.resourceClaims": CLAIMS}, "resourceClaims"),
    (LWS, {}, {f"{TOP}.resourceClaims": CLAIMS}, "resourceClaims"),
    (LWS, {WORKER: {}, SIZE: 2}, {SIZE: 1}, "size"),
    (LWS, {WORKER_MINIMUM: 3, "spec.startupPolicy": "LeaderReady"}, {WORKER_MINIMUM: 2}, "minCount"),
    (LWS, {WORKER: {}}, {f"{REPLICA}.leader.schedulingPolicy.gang.minCount": 4}, "minCount"),
    (LWS, {WORKER: {}}, {f"{WORKER}.disruptionMode": ALL}, "disruptionMode"),
    (LWS, {WORKER: {}, **EXCLUSIVE}, {f"{WORKER}.schedulingConstraints": ONE_RACK}, TOP),
    (LWS, {}, EXCLUSIVE, TOP),
    (LWS, {WORKER: {}}, {f"{LEADER_POD}.priorityClassName": "high"}, "priorityClassName"),
    (LWS, {}, {f"{LEADER_POD}.schedulingGroup.podGroupName": "own"}, "schedulingGroup"),
    (
        LWS,
        {f"{WORKER}.resourceClaims": CLAIMS, f"{WORKER_POD}.resourceClaims": CLAIMS},
        {f"{REPLICA}.leader.resourceClaims": CLAIMS},
        "leader.resourceClaims[0].name",
    ),
    (LWS, DELEGATED | OWNED, {"metadata.ownerReferences": []}, "group-template-name"),
    (LWS, DELEGATED | OWNED, {WORKER: {}}, "group-template-name"),
]


@pytest.mark.parametrize(("kind", "valid", "mistake", "field"), ROWS)
def test_valid_scheduling_passes_and_a_mistake_is_refused_with_its_field(kind, valid, mistake, field):
    validate_submitted_manifest(job_of(kind, valid))
    assert list(operator_doubts(job_of(kind, valid))) == []
    with pytest.raises(BadRequest, match=f"{re.escape(field)}: .*by the rules of"):
        validate_submitted_manifest(job_of(kind, valid | mistake))


@pytest.mark.parametrize(
    ("kind", "changes"),
    [
        (SET, {f"{RANKS}.template.spec.template.spec.schedulingGroup.podGroupName": "own"}),
        (RUNTIME, {"spec.template.spec.scheduling": {}}),
        (LWS, {"spec.startupPolicy": "LeaderReady"}),
    ],
)
def test_rules_apply_only_with_spec_scheduling_and_without_a_dry_run(kind, changes):
    validate_submitted_manifest(job_of(kind, changes | {TOP: None}))
    validate_submitted_manifest(job_of(kind, changes), is_accepted=True)


def test_scheduling_of_the_job_set_in_a_runtime_has_the_rules_of_job_set():
    changes = {TOP: None, "spec.template.spec.scheduling": {}, f"{RUNTIME_RANKS}.dependsOn": AFTER_DRIVER}
    with pytest.raises(BadRequest, match=r"spec\.template\.spec\.scheduling: .*dependsOn"):
        validate_submitted_manifest(job_of(RUNTIME, changes))


@pytest.mark.parametrize(
    ("kind", "changes"),
    [
        (SET, {POLICY: {"gang": {"minGroupCount": 1}}, **APART}),
        (LWS, {POLICY: GANG, REPLICA: {}}),
        (LWS, {f"{REPLICA}.schedulingPolicy": GANG, WORKER: {}}),
    ],
)
def test_a_tree_is_doubted_and_not_refused(kind, changes):
    validate_submitted_manifest(job_of(kind, changes))
    (doubt,) = READER_OF[qualified_kind(job_of(kind, changes))].parse_job(job_of(kind, changes)).unchecked
    assert "several levels" in doubt


SUSPENDED = {"spec.suspend": True, "status.conditions": [{"type": "Suspended", "status": "True"}]}
QUEUED = {"metadata.labels": {"kueue.x-k8s.io/queue-name": "lab"}}
NONE = {TOP: None}
HIGH = {f"{LEADER_POD}.priorityClassName": "high", f"{WORKER_POD}.priorityClassName": "high"}


@pytest.mark.parametrize(
    ("kind", "old", "new", "field"),
    [
        pytest.param(SET, {POLICY: GANG}, {}, None, id="the webhook's default"),
        pytest.param(SET, {}, {RACK: ONE_RACK}, TOP, id="not suspended"),
        pytest.param(SET, NONE, {}, TOP, id="added"),
        pytest.param(SET, SUSPENDED | NONE, SUSPENDED, None, id="added while suspended"),
        pytest.param(SET, SUSPENDED, SUSPENDED | APART, None, id="changed while suspended"),
        pytest.param(SET, SUSPENDED | QUEUED, QUEUED | APART, None, id="suspended by Kueue"),
        pytest.param(SET, {"spec.suspend": True}, SUSPENDED | APART, TOP, id="not yet marked as suspended"),
        pytest.param(SET, SUSPENDED, APART, TOP, id="changed and resumed"),
        pytest.param(SET, SUSPENDED, SUSPENDED | NONE, TOP, id="removed"),
        pytest.param(SET, NONE | {"uncheckedFields": [TOP]}, {}, None, id="an older log lacks the field"),
        pytest.param(RUNTIME, {}, APART, None, id="a runtime can change"),
        pytest.param(LWS, NONE, NONE | HIGH, None, id="without scheduling"),
        pytest.param(LWS, NONE, {}, TOP, id="added to a LeaderWorkerSet"),
        pytest.param(LWS, {}, NONE, TOP, id="removed from a LeaderWorkerSet"),
        pytest.param(LWS, {}, {POLICY: GANG}, TOP, id="another level"),
        pytest.param(LWS, {}, {f"{REPLICA}.schedulingPolicy": GANG, SIZE: 2}, None, id="the default policy"),
        pytest.param(LWS, {}, {f"{REPLICA}.schedulingPolicy": BASIC}, "schedulingPolicy", id="no gang"),
        pytest.param(LWS, {}, {f"{REPLICA}.disruptionMode": {"single": {}}}, None, id="the default mode"),
        pytest.param(LWS, {}, {f"{REPLICA}.disruptionMode": ALL}, "disruptionMode", id="another mode"),
        pytest.param(LWS, {RACK: ONE_RACK}, {POLICY: BASIC}, RACK, id="no topology"),
        pytest.param(LWS, {WORKER_MINIMUM: 3}, {WORKER_MINIMUM: 1, SIZE: 2}, None, id="another size"),
        pytest.param(LWS, {WORKER: {}}, {f"{WORKER}.resourceClaims": CLAIMS}, "Claims", id="a new claim"),
        pytest.param(LWS, {}, HIGH, "priorityClassName", id="another priority"),
    ],
)
def test_update_is_refused_for_an_immutable_field(kind, old, new, field):
    before, after = job_of(kind, old), job_of(kind, new)
    assert check_update_of_running_job(after, before, after, is_accepted=True) == []
    if field is None:
        assert check_update_of_running_job(after, before, after) == []
        return
    with pytest.raises(BadRequest, match=f"{re.escape(field)}: .*by the rules of"):
        check_update_of_running_job(after, before, after)


@pytest.mark.parametrize("field", ["name", "replicas", "template", "template.spec.completionMode"])
def test_wrong_type_in_a_job_set_is_refused_without_the_checks_of_whatif(field):
    job = job_of(SET, {f"{RANKS}.{field}": 1.5})
    with pytest.raises(BadRequest, match=f"{field}: Invalid value: 1.5"):
        raise_if_operator_refuses(job, is_accepted=False, is_running=False)
