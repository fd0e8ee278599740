"""What ganger predicts for the creation of Pods is what a real kube-apiserver does."""

import json
import re
from collections import Counter
from random import Random

import pytest

from ganger.domain.errors import BadRequest
from ganger.domain.kube.phrase import Audience
from ganger.interpreting.creation.pod_security import ENFORCE_LABEL, pod_security_violations
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.creation.refusals import parse_creation_refusal
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from ganger.interpreting.workloads.validation.batch_rules import cron_time_zone_faults
from ganger.interpreting.workloads.validation.manifest_faults import manifest_faults
from ganger.trial.editing import read_only_kind_of_manifest
from ganger.whatif.apply_manifests import validate_update
from ganger.whatif.manifest_checks import validate_submitted_manifest
from support.api_servers.admission_policies import enforce_policy
from support.api_servers.real_api_server import needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server
from support.objects import submitted_manifests as submitted
from support.objects.submitted_jobs import POLICIES, claim_of
from support.objects.submitted_jobs import quota as claim_quota
from support.questions.creating import case_of, creation_findings, job, spec_of
from support.suite.rounds import rounds

pytestmark = needs_assets

GPU, PAGES = "nvidia.com/gpu", "hugepages-2Mi"
STEPS = {"cpu": ("0", "250m", "500m", "1", "2", "4"), "memory": ("0", "64Mi", "100M", "256Mi", "1Gi", "2Gi")}
HARD = {
    **dict.fromkeys(("cpu", "requests.cpu", "limits.cpu"), ("1500m", "4", "10")),
    **dict.fromkeys(("memory", "requests.memory", "limits.memory"), ("500M", "2Gi", "6Gi")),
    **dict.fromkeys(("pods", "count/pods", f"requests.{GPU}", f"limits.{GPU}"), ("0", "3", "5")),
    **dict.fromkeys((PAGES, f"requests.{PAGES}", "limits.ephemeral-storage"), ("4Mi", "10Mi")),
}
CLUSTER_WIDE = {
    "/apis/scheduling.k8s.io/v1/priorityclasses": {"metadata": {"name": "high"}, "value": 9},
    "/apis/node.k8s.io/v1/runtimeclasses": {
        "metadata": {"name": "heavy"},
        "handler": "heavy",
        "overhead": {"podFixed": {"cpu": "250m", "memory": "64Mi"}},
    },
}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Without controllers: that of quotas would count behind the API server, and make it inexact."""
    with shared_api_server(tmp_path_factory.mktemp("real")) as server:
        for path, manifest in CLUSTER_WIDE.items():
            server.post(path, manifest)
        yield server


def _container(random, name):
    resources = {"requests": {}, "limits": {}}
    for resource, steps in STEPS.items():
        for side, step in zip(resources, sorted(random.choices(range(5), (1, 6, 6, 4, 2), k=2)), strict=True):
            if random.random() < 0.75:
                resources[side][resource] = steps[step]
    if random.random() < 0.1:  # above most default limits
        resources = {"requests": {resource: steps[-1] for resource, steps in STEPS.items()}, "limits": {}}
    for resource, amount in ((GPU, "2"), (PAGES, "4Mi"), ("ephemeral-storage", "3Mi")):
        if random.random() < 0.2:
            resources["limits"][resource] = amount
    return {"name": name, "image": "i", "resources": resources}


def _spec(random):
    spec = {
        "restartPolicy": "Never",
        "containers": [_container(random, f"c{n}") for n in range(random.choice((1, 1, 2)))],
    }
    spec["initContainers"] = [
        _container(random, f"i{n}") | random.choice(({}, {"restartPolicy": "Always"}))
        for n in range(random.choice((0, 0, 1, 2)))
    ]
    term = {"topologyKey": "zone", "namespaces": ["other"]}
    extras = {
        "activeDeadlineSeconds": 60,
        "priorityClassName": "high",
        "runtimeClassName": "heavy",
        "affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}},
    }
    return spec | {field: value for field, value in extras.items() if random.random() < 0.3}


def _limit_ranges(random):
    """Only one has defaults: of several, the API server takes any."""
    for kind in ("Container", "Pod"):
        item = {"type": kind}
        for resource, steps in STEPS.items():
            rules = ("min", "defaultRequest", "default", "max") if kind == "Container" else ("min", "max")
            chosen = sorted(
                [
                    random.choice((1, 1, 2)),
                    *random.choices(range(2, 6), k=len(rules) - 2),
                    random.choice((3, 5, 5)),
                ]
            )
            for rule, step in zip(rules, chosen, strict=True):
                if random.random() < 0.3:
                    item.setdefault(rule, {})[resource] = steps[step]
            if random.random() < 0.15 and resource not in item.get("min", {}):
                item.setdefault("maxLimitRequestRatio", {})[resource] = random.choice(("1", "2", "2.5"))
        if random.random() < 0.5:
            yield {"metadata": {"name": kind.lower()}, "spec": {"limits": [item]}}


def _quotas(random):
    for number in range(random.choice((0, 1, 1, 2, 2, 3))):
        spec, names = {}, list(HARD)
        if random.random() < 0.4:
            scope = random.choice(
                (
                    "Terminating",
                    "NotTerminating",
                    "BestEffort",
                    "NotBestEffort",
                    "CrossNamespacePodAffinity",
                    *["PriorityClass"] * 3,
                )
            )
            names = (
                ["pods", "count/pods"]
                if scope == "BestEffort"
                else [name for name in HARD if not re.search("huge|storage", name)]
            )
            spec = {"scopes": [scope]}
            if scope == "PriorityClass":
                operator = random.choice(("In", "NotIn", "Exists", "DoesNotExist"))
                values = ["high"] if operator.endswith("In") else []
                spec = {
                    "scopeSelector": {
                        "matchExpressions": [{"scopeName": scope, "operator": operator, "values": values}]
                    }
                }
        hard = {name: random.choice(HARD[name]) for name in random.sample(names, 2)}
        yield {"metadata": {"name": f"q{number}"}, "spec": {**spec, "hard": hard}}


def _prepare(server, name, limit_ranges=(), quotas=(), labels=None):
    server.post("/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
    server.post(f"/api/v1/namespaces/{name}/limitranges", *limit_ranges)
    server.post(f"/api/v1/namespaces/{name}/resourcequotas", *quotas)
    for quota in quotas:
        hard = quota["spec"]["hard"]
        server.client.patch(
            f"/api/v1/namespaces/{name}/resourcequotas/{quota['metadata']['name']}/status",
            json={"status": {"hard": hard, "used": dict.fromkeys(hard, "0"), **quota.get("status", {})}},
            headers={"Content-Type": "application/merge-patch+json"},
        ).raise_for_status()


def _refusal(server, namespace, spec, **params):
    """The server's message; None if it has created the Pod."""
    pod = {"metadata": {"generateName": "pod-"}, "spec": spec}
    reply = server.client.post(f"/api/v1/namespaces/{namespace}/pods", json=pod, params=params)
    return None if reply.is_success else reply.json()["message"]


def _cause_code(message):
    return parse_creation_refusal(Quoted(by="", reason="FailedCreate", message=message, since=0, last=0)).code


def _list_objects(server, *paths):
    for path in paths:
        found = server.client.get(path).json()
        kind = {"apiVersion": found["apiVersion"], "kind": found["kind"].removesuffix("List")}
        yield from (kind | item for item in found["items"])


def _refused_count(finding):
    return int(
        re.search(r"(\d+) (?:of its \d+ )?Pods cannot be created", Audience().render(finding.sentence))[1]
    )


def test_predicted_quota_and_limit_range_rejections_match_the_api_server(server, tmp_path):
    randoms = {f"seed-{seed}": Random(seed) for seed in range(rounds(70, full=200))}
    for name, random in randoms.items():
        _prepare(server, name, list(_limit_ranges(random)), list(_quotas(random)))
    # Admission reads from caches, which get changes in order. When it knows the last one, it knows all.
    limits = {"metadata": {"name": "l"}, "spec": {"limits": [{"type": "Container", "max": {"cpu": "1"}}]}}
    _prepare(server, "last", [limits], [{"metadata": {"name": "q"}, "spec": {"hard": {"limits.cpu": "0"}}}])
    probe = spec_of(runtimeClassName="heavy", priorityClassName="high")
    wait_until(lambda: "exceeded" in (_refusal(server, "last", probe, dryRun="All") or ""), "quotas count")

    outcomes, wrong = Counter(), []
    for name, random in randoms.items():
        for _ in range(2):
            _refusal(server, name, _spec(random))
        spec, count = _spec(random), random.randint(2, 5)
        paths = [f"/api/v1/namespaces/{name}/{kind}" for kind in ("limitranges", "resourcequotas", "pods")]
        objects = _list_objects(server, *paths, *CLUSTER_WIDE)
        with case_of(tmp_path, job(spec, count, namespace=name), *objects, namespace=name) as case:
            predicted = {each.code: _refused_count(each) for each in creation_findings(case)}
        messages = list(filter(None, (_refusal(server, name, spec) for _ in range(count))))
        codes = set(map(_cause_code, messages))
        if max(predicted.values(), default=0) != len(messages) or not codes <= predicted.keys():
            wrong.append((name, predicted, messages, spec))
        outcomes.update(codes or ["created"])
        outcomes["some created"] += 0 < len(messages) < count
    assert wrong == []
    causes = ("quotaExceeded", "quotaNeedsResources", "limitRange", "invalidTemplate")
    every = {"created", "some created", *(f"creation.{cause}" for cause in causes)}
    assert set(+outcomes) >= every, outcomes


def test_predicted_pod_security_violations_match_the_api_server(server):
    safe = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    of_pod = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    of_pods = [
        {"hostIPC": True},
        {"hostNetwork": True},
        {"securityContext": {}},
        {"securityContext": of_pod | {"sysctls": [{"name": "net.ipv4.tcp_rmem", "value": "1"}]}},
        {"securityContext": of_pod | {"sysctls": [{"name": "kernel.msgmax", "value": "1"}]}},
        {"volumes": [{"name": "v", "hostPath": {"path": "/data"}}]},
        {"volumes": [{"name": "v", "nfs": {"server": "nfs.example.com", "path": "/data"}}]},
        {"volumes": [{"name": "v", "emptyDir": {}}]},
        {"volumes": [{"name": "v", "image": {"reference": "i"}}]},
    ]
    contexts = [
        {},
        {"privileged": True, "allowPrivilegeEscalation": True},
        {"runAsUser": 0},
        {"runAsNonRoot": False},
        {"capabilities": {}},
        *(
            {"capabilities": {"drop": ["ALL"], "add": [each]}}
            for each in ("IPC_LOCK", "KILL", "NET_BIND_SERVICE")
        ),
        *({field: {"type": "Unconfined"}} for field in ("seccompProfile", "appArmorProfile")),
        *({"seLinuxOptions": each} for each in ({"type": "container_t"}, {"type": "spc_t"}, {"user": "u"})),
    ]
    for level in ("baseline", "restricted"):
        _prepare(server, level, labels={ENFORCE_LABEL: level})
        for fields, context in [*((each, {}) for each in of_pods), *(({}, each) for each in contexts)]:
            spec = spec_of(securityContext=of_pod) | fields
            spec["containers"][0]["securityContext"] = safe | context
            message = _refusal(server, level, spec)
            assert (message and _cause_code(message)) == (
                "creation.podSecurity" if pod_security_violations(spec, level) else None
            ), (spec, message)


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"runtimeClassName": "kata"}, "runtimeClassMissing"),
        ({"priorityClassName": "low"}, "priorityClassMissing"),
        ({"priority": 5}, "priorityMismatch"),
        ({"preemptionPolicy": "Never"}, "priorityMismatch"),
        ({"nodeSelector": {"a b": "c"}}, "invalidTemplate"),
    ],
)
def test_predicted_cause_for_invalid_pod_template_matches_the_api_server(server, tmp_path, fields, cause):
    with case_of(tmp_path, job(spec_of(**fields)), *_list_objects(server, *CLUSTER_WIDE)) as case:
        [finding] = creation_findings(case)
    assert finding.code == _cause_code(_refusal(server, "default", spec_of(**fields))) == f"creation.{cause}"


def test_admission_policy_message_is_parsed_as_policy_denied(server):
    _prepare(server, "closed")
    enforce_policy(server.client, "p", "pods", {"expression": "request.namespace != 'closed'"})
    assert _cause_code(_refusal(server, "closed", spec_of())) == "creation.policyDenied"


def test_quota_finding_agrees_with_event_of_a_real_job_controller(tmp_path):
    with shared_api_server(
        tmp_path, controllers="job,resourcequota,serviceaccount", scheduler=True
    ) as server:
        team = "/api/v1/namespaces/team"
        _prepare(server, "team", quotas=[{"metadata": {"name": "cap"}, "spec": {"hard": {"pods": "0"}}}])
        wait_until(
            lambda: "exceeded" in (_refusal(server, "team", spec_of(), dryRun="All") or ""), "quotas count"
        )
        server.post("/apis/batch/v1/namespaces/team/jobs", job(spec_of()) | {"metadata": {"name": "train"}})
        server.post("/api/v1/namespaces/default/pods", {"metadata": {"name": "alone"}, "spec": spec_of()})
        wait_until(lambda: "FailedCreate" in server.client.get(f"{team}/events").text, "the Job is refused")
        wait_until(lambda: "Unschedulable" in server.client.get("/api/v1/pods").text, "the scheduler runs")
        objects = list(
            _list_objects(server, f"{team}/events", f"{team}/resourcequotas", "/apis/batch/v1/jobs")
        )
    with case_of(tmp_path, *objects) as case:
        [finding] = creation_findings(case)
    assert (finding.code, finding.agrees, finding.said.by) == (
        "creation.quotaExceeded",
        True,
        "job-controller",
    )


def _path_of(manifest):
    prefix = "/api" if manifest["kind"] == "Pod" else "/apis"
    return f"{prefix}/{manifest['apiVersion']}/namespaces/default/{manifest['kind'].lower()}s"


def test_whatif_refuses_the_new_objects_that_the_server_refuses(server):
    for kind, changes, field in submitted.NEW:
        manifest = submitted.manifest(kind, changes)
        answer = server.client.post(f"{_path_of(manifest)}?dryRun=All&fieldValidation=Strict", json=manifest)
        assert answer.is_success == (field is None), (kind, changes, answer.text)
        if answer.is_success:
            validate_submitted_manifest(answer.json())  # as `kubectl get` prints it


def test_whatif_accepts_the_same_cron_schedules_as_the_api_server(server):
    random, taken = Random(1), set()
    words = "* ? 0 1 6 7 12 13 23 24 31 32 59 60 +1 jan DEC sun Sat L x".split()
    for _ in range(rounds(100, full=600)):
        fields = ["*"] * 5
        parts = (random.choice(words) + random.choice("--//,") for _ in range(random.randint(1, 3)))
        fields[random.randrange(5)] = "".join(parts)[: None if random.random() < 0.1 else -1]
        manifest = submitted.manifest("CronJob", {"spec.schedule": " ".join(fields)})
        answer = server.client.post(f"{_path_of(manifest)}?dryRun=All", json=manifest)
        assert answer.is_success != any(manifest_faults(manifest, READER_OF)), (fields, answer.text)
        taken.add(answer.is_success)
    assert taken == {True, False}


def test_cron_tz_in_schedule_is_rejected_on_create_but_allowed_if_unchanged(server):
    manifest = submitted.manifest("CronJob", {"spec.schedule": "CRON_TZ=UTC 0 0 * * *"})
    assert "cannot use TZ" in server.client.post(f"{_path_of(manifest)}?dryRun=All", json=manifest).text
    assert [each.field for each in cron_time_zone_faults(manifest, {})] == ["spec.schedule"]
    assert not any(cron_time_zone_faults(manifest, manifest))


def test_the_server_refuses_the_claims_that_whatif_refuses(server):
    def create_claim(number, **params):
        claim = {"metadata": {"generateName": "a-"}, "spec": claim_of("5Gi") | {"storageClassName": "fast"}}
        path = f"/api/v1/namespaces/claims-{number}/persistentvolumeclaims"
        return server.client.post(path, json=claim, params=params)

    policies = [*(policy for policy, _ in POLICIES), claim_quota("persistentvolumeclaims", "0")]
    for number, policy in enumerate(policies):
        own = [policy | {"metadata": {"name": "a"}}]
        _prepare(server, f"claims-{number}", *(((), own) if "status" in policy else (own, ())))
    wait_until(lambda: "exceeded" in create_claim(len(POLICIES), dryRun="All").text, "quotas count")
    for number, (policy, code) in enumerate(POLICIES):
        answers = [create_claim(number) for _ in range(2)]
        assert all(each.is_success for each in answers) == (code is None), (policy, answers[-1].text)


def test_whatif_refuses_the_edits_that_the_server_refuses(server):
    for number, (kind, before, changes, field) in enumerate(submitted.EDITS):
        old, new = (submitted.manifest(kind, each, f"edit-{number}") for each in (before, before | changes))
        stored = server.client.post(_path_of(old), json=old).json()
        path, declared = f"{_path_of(old)}/edit-{number}", read_only_kind_of_manifest(old)
        headers = {"Content-Type": "application/strategic-merge-patch+json"}
        answer = server.client.patch(f"{path}?dryRun=All", json=_merge_patch(old, new), headers=headers)
        assert answer.is_success == (field is None), (kind, changes, answer.text)
        kept = json.loads(pick_declared_fields(declared, stored).body)
        for same in (old, stored):
            validate_update(declared, same, kept, 0)
        if field is None:
            validate_update(declared, new, kept, 0)
        else:
            with pytest.raises(BadRequest, match=re.escape(field)):
                validate_update(declared, new, kept, 0)


def _merge_patch(old, new):
    """What `kubectl apply` sends, but with whole items of lists."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return {
        key: _merge_patch(old.get(key), new.get(key)) for key in old | new if old.get(key) != new.get(key)
    }
