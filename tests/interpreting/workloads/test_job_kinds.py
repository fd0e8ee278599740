"""JobKind: how a declaration describes a job, its validation, and the fields that a log stores."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.readers.declared import JobKindReader
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from ganger.interpreting.workloads.user_job_kinds import parse_job_kinds
from support.objects.own_kinds import ELASTIC_KIND, SECRET, elastic_job, kind_with, template

ROLE = ELASTIC_KIND["spec"]["roles"][0]


def reader_of(document):
    (declaration,) = parse_job_kinds([(document, "kinds.yaml")])
    return JobKindReader(declaration, is_of_user=True)


def facts_of(document, spec, status=()):
    """They must be the same for the job as it is written, and as a log has it."""
    reader, job = reader_of(document), {**elastic_job("wren", 0), "spec": spec, "status": dict(status)}
    written, logged = (
        reader.parse_job(job),
        reader.parse_job(msgspec.json.decode(pick_declared_fields(reader.declared, job).body)),
    )
    for facts in (written, logged):
        assert facts._replace(roles=()) == written._replace(roles=())
        assert [role[:2] for role in facts.roles] == [role[:2] for role in written.roles]
    return logged


def with_role(**fields):
    return kind_with(roles=[{**ROLE, **fields}])


@pytest.mark.parametrize(
    ("document", "error"),
    [
        (kind_with(suspended=".spec.x"), "spec.suspended: Forbidden: unknown field"),
        (with_role(count=".n"), "spec.roles[0].count: Forbidden: unknown field"),
        (kind_with(roles=[{"path": ".spec"}]), "spec.roles[0].template: Required value"),
        (kind_with(roles=[]), "spec.roles: Invalid value"),
        (kind_with(kind="elastic job"), "spec.kind: Invalid value: must be a kind such as ElasticJob"),
        (with_role(ifMissing="No"), "spec.roles[0].ifMissing: Invalid value: 'No': must be CannotTell"),
        ({**ELASTIC_KIND, "kind": "Job"}, "kind: Invalid value: 'Job': must be JobKind"),
        (
            kind_with("elasticjobs"),
            'metadata.name: Invalid value: "elasticjobs": must be the name of the CRD',
        ),
        (with_role(path="spec.tasks"), 'spec.roles[0].path: Invalid value: "spec.tasks": must be a path'),
        (with_role(path=".spec.tasks[0]"), "must be a path"),
        (with_role(path=".spec.tasks[*][*]"), "must follow the name of a field"),
        (with_role(path=".metadata"), "must begin with .spec or .status"),
        (with_role(replicas=".a.*"), "must lead to one field"),
        (with_role(replicas=".template.spec.priority"), "must not lead into template"),
        (with_role(name=".type"), "must be left out after .*"),
        (with_role(name=".value"), "its last field must end in name or role or type"),
        (with_role(path=".spec.env[*]"), "must not lead through env, which can have secrets"),
        (kind_with(phase=".status.phase"), "spec.succeeded: Required value"),
        (kind_with(failed={"phases": ["Failed"]}), "spec.phase: Required value"),
        (
            kind_with("jobs.batch", kind="Job"),
            'metadata.name: Invalid value: "jobs.batch": this kind is built in',
        ),
        (kind_with("jobsets.jobset.x-k8s.io"), "this kind is built in"),
        (kind_with(kind="RayJob"), 'spec.kind: Invalid value: "RayJob": a kind with this name is built in'),
        (kind_with(kind="SealedSecret"), "ganger never reads Secrets"),
    ],
)
def test_invalid_job_kind_raises_one_line_error_with_file_field_and_rule(document, error):
    with pytest.raises(BadRequest) as refusal:
        reader_of(document)
    assert str(refusal.value).startswith("kinds.yaml: ")
    assert error in str(refusal.value)
    assert "\n" not in str(refusal.value)


def test_duplicate_job_kind_declaration_is_rejected():
    with pytest.raises(BadRequest, match=r"^b: metadata\.name: .* is declared already"):
        parse_job_kinds([(ELASTIC_KIND, "a"), (kind_with(suspend=".spec.stop"), "b")])


def test_roles_come_in_the_declared_order_with_their_names_and_minimum():
    roles = [
        {
            "path": ".spec.tasks[*]",
            "name": ".name",
            "replicas": ".max",
            "defaultReplicas": 1,
            "minReplicas": ".min",
            "template": ".pod",
        },
        {"path": ".spec.head", "template": "$.spec.shared", "createdLater": True},
        {"path": ".spec.extra", "template": ".pod", "ifMissing": "Skip"},
    ]
    tasks = [{"name": "b", "max": 4, "min": 2, "pod": template()}, {"pod": template()}]
    facts = facts_of(kind_with(roles=roles), {"tasks": tasks, "head": {}, "shared": template(0)})
    assert [(role.name, role.number) for role in facts.roles] == [("b", 4), ("tasks1", 1), ("head", 1)]
    assert (facts.minimum, facts.order.later, facts.unchecked) == (4, ("head",), ())


def test_template_path_dot_uses_the_role_object_as_pod_template():
    roles = [
        {"path": path, "template": ".", "replicas": ".replicas"} for path in (".spec.worker", ".spec.more[*]")
    ]
    spec = {"worker": {"replicas": 3, **template()}, "more": [template(1)]}
    facts = facts_of(kind_with(roles=roles), spec)
    assert [(role.name, role.number, role.path[-1]) for role in facts.roles] == [
        ("worker", 3, "worker"),
        ("more0", 1, 0),
    ]
    assert facts.assumed == ("1 Pod is assumed for more0, since its JobKind gives no count.",)
    assert "the path .replicas of its JobKind finds no count in more0" in facts.unchecked[0]
    assert SECRET not in str(facts)


@pytest.mark.parametrize("phase", [{"token": SECRET}, [SECRET]])
def test_phase_that_is_no_scalar_is_not_stored(phase):
    reader = reader_of(kind_with(phase=".status.phase", succeeded={"phases": ["Done"]}))
    stored = (
        pick_declared_fields(reader.declared, {**elastic_job("wren", 0), "status": {"phase": each}}).body
        for each in (phase, "Done")
    )
    assert [b'"phase"' in each for each in stored] == [False, True]


def test_wildcard_role_path_does_not_store_numbers_found_under_env():
    reader = reader_of(with_role(path=".spec.*", replicas=".PIN"))
    assert (
        b"4711"
        not in pick_declared_fields(
            reader.declared, {**elastic_job("wren", 0), "spec": {"env": {"PIN": 4711}}}
        ).body
    )


@pytest.mark.parametrize(
    ("spec", "named"),
    [({"replicaSpec": {}}, ".spec.replicaSpecs.*"), ({"replicaSpecs": {"worker": {"pod": {}}}}, ".template")],
    ids=["no role", "no template"],
)
def test_job_kind_path_that_matches_nothing_is_reported_as_unchecked(spec, named):
    facts = facts_of(ELASTIC_KIND, spec)
    assert [role.template for role in facts.roles] == [None]
    assert f"the path {named} of its JobKind" in facts.unchecked[0]


@pytest.mark.parametrize(
    ("declared", "status", "ends"),
    [
        ({}, {"phase": "Succeeded"}, (True, False)),
        ({"failed": {"conditions": ["Broken"]}}, {"phase": "Succeeded"}, (False, False)),
        (
            {"failed": {"conditions": ["Broken"]}},
            {"conditions": [{"type": "Broken", "status": "True"}]},
            (False, True),
        ),
        (
            {"phase": ".status.run.state", "succeeded": {"phases": ["DONE"]}},
            {"run": {"state": "DONE"}},
            (True, False),
        ),
    ],
)
def test_job_success_and_failure_follow_declared_status_or_defaults(declared, status, ends):
    facts = facts_of(kind_with(**declared), elastic_job("wren", 1)["spec"], status)
    assert (facts.succeeded is not None, facts.failed is not None) == ends


_LEAKING = {
    "env": [{"name": "KEY", "value": SECRET}],
    "args": [SECRET],
    "command": SECRET,
    "secret": {"name": "db", "type": SECRET, "stringData": {"name": SECRET}},
    "template": template(),
}
_STEPS = [".*", "[*]", ".spec", ".group", ".containers", ".name", ".value", ".type", ".stringData"]
_PATHS = st.lists(st.sampled_from([*_STEPS, *(f".{name}" for name in _LEAKING)]), max_size=4).map("".join)


@given(role=_PATHS, inner=_PATHS, field=st.sampled_from(["name", "replicas", "template"]), of_job=_PATHS)
def test_no_job_kind_path_can_leak_a_secret_into_the_log(role, inner, field, of_job):
    roles = [{"path": f".spec{role}", "template": ".template", field: inner or ".name"}]
    job = {**elastic_job("wren", 0), "spec": {**_LEAKING, "group": {**_LEAKING, "group": [_LEAKING]}}}
    for document in (kind_with(roles=roles), kind_with(minimum=f".spec{of_job}")):
        try:
            reader = reader_of(document)
        except BadRequest:
            continue
        assert SECRET.encode() not in pick_declared_fields(reader.declared, job).body
