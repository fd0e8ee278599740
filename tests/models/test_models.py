"""The pydantic models have admission's fields, take what admission takes, and judge nothing else."""

import inspect
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from jsonschema import Draft202012Validator
from pydantic import ValidationError

import ganger
from ganger import models
from ganger.api.kubernetes.object_schemas import object_schemas
from ganger.domain.errors import Invalid
from ganger.interpreting.admission.api_types.go_types import WrongTypes
from ganger.interpreting.admission.api_types.structs import Struct, fields_of
from ganger.interpreting.admission.rules_by_kind import RULES
from ganger.models import alpha, objects
from ganger.models.examples import EXAMPLES
from ganger.testing.memory_cluster import MemoryCluster
from support.objects.model_source import MODELLED_KINDS, models_source
from support.paths import REPO

SCHEMAS = object_schemas()

_WORDS = st.sampled_from(["", "a", "Never", "7"])
_ANYTHING = st.sampled_from([0, -1, 1.5, True, "2", [], ["a"], [1], {}, {"a": "1"}, {"a": True}, {"a": []}])
_BY_GO_TYPE = {
    "string": _WORDS,
    "bool": st.booleans(),
    "int32": st.integers(-(2**31), 2**31 - 1),
    "int64": st.integers(-(2**63), 2**63 - 1),
    "v1.Time": st.just("2026-01-02T03:04:05Z"),
    "[]string": st.lists(_WORDS, max_size=2),
    "map[string]string": st.dictionaries(_WORDS, _WORDS, max_size=2),
    "v1.ResourceList": st.dictionaries(_WORDS, st.sampled_from(["500m", "1Gi", 8, 0.5]), max_size=2),
    "interface {}": _ANYTHING,
    "[]interface {}": st.lists(st.just({"type": "Ready", "status": "True", "more": 1}), max_size=1),
}


@st.composite
def manifests(draw: st.DrawFn, struct: type[Struct], *, is_wrong: bool = False) -> dict[str, Any]:
    """Draw a few fields of `struct`, with values of their types. If `is_wrong`, one has any value."""
    made = draw(st.dictionaries(st.just("newField"), _ANYTHING))
    fields = [each for each in fields_of(struct).values() if each.name not in ("api_version", "kind")]
    if not fields:
        return made
    chosen = draw(st.lists(st.sampled_from(fields), min_size=is_wrong, max_size=3))
    for place, (name, alias, go_type) in enumerate(chosen, 1):
        is_spoilt = is_wrong and place == len(chosen) and name != "conditions"
        if is_spoilt and (go_type.struct is None or draw(st.integers(0, 3)) == 3):
            made[alias] = draw(_ANYTHING)
        elif go_type.struct is None:
            made[alias] = draw(st.none() | _BY_GO_TYPE[go_type.name])
        else:
            part = draw(manifests(go_type.struct, is_wrong=is_spoilt))
            made[alias] = [part] if go_type.name.startswith("[]") else part
    return made


def _fits_schema(name: str, manifest: dict[str, Any]) -> bool:
    schema = {"$ref": f"#/components/schemas/{name}", "components": {"schemas": SCHEMAS}}
    return Draft202012Validator(schema).is_valid(manifest)


def test_the_generated_models_are_current(request: pytest.FixtureRequest) -> None:
    file = Path(inspect.getfile(objects))
    if request.config.getoption("--rewrite-golden"):
        file.write_text(models_source(), encoding="utf-8")
    assert file.read_text(encoding="utf-8") == models_source(), "Run `pytest tests/models --rewrite-golden`."


@pytest.mark.parametrize("name", MODELLED_KINDS)
@settings(max_examples=100)
@given(data=st.data())
def test_admission_reads_the_same_object_from_a_manifest_and_from_its_model(name: str, data: Any) -> None:
    struct = RULES[name].model
    manifest = {"apiVersion": "v", "kind": name, **data.draw(manifests(struct))}
    assert _fits_schema(name, manifest)
    assert struct.read(getattr(models, name).model_validate(manifest).to_manifest()) == struct.read(manifest)


@pytest.mark.parametrize("name", MODELLED_KINDS)
@settings(max_examples=100)
@given(data=st.data())
def test_a_model_neither_refuses_nor_repairs_what_admission_should_judge(name: str, data: Any) -> None:
    struct = RULES[name].model
    manifest = data.draw(manifests(struct, is_wrong=True))
    try:
        sent = getattr(models, name).model_validate(manifest).to_manifest()
    except ValidationError:
        assert not _fits_schema(name, manifest)
        assert not _is_decoded(struct, manifest)
    else:
        assert _is_decoded(struct, sent) == _is_decoded(struct, manifest)


def _is_decoded(struct: type[Struct], manifest: dict[str, Any]) -> bool:
    try:
        struct.read(manifest)
    except WrongTypes:
        return False
    return True


def _unknown_fields(value: object) -> list[str]:
    if isinstance(value, list):
        return [name for each in value for name in _unknown_fields(each)]
    if not isinstance(value, models.Model):
        return []
    return [*value.model_extra, *_unknown_fields(list(vars(value).values()))]


@pytest.mark.parametrize("name", EXAMPLES)
def test_each_example_has_only_fields_that_its_model_and_admission_know(name: str) -> None:
    model = getattr(models, name, None) or getattr(alpha, name)
    (example,) = model.model_json_schema()["examples"]
    made = model.model_validate(example | {"metadata": {"name": "a"}})
    assert _unknown_fields(made) == []
    (outcome,) = MemoryCluster().apply([made])
    assert (outcome.change, outcome.warnings) == ("created", ())


def _gang(min_count: int) -> models.PodGroup:
    policy = models.PodGroupSchedulingPolicy(gang=models.GangSchedulingPolicy(min_count=min_count))
    return models.PodGroup(
        metadata=models.ObjectMeta(name="train"), spec=models.PodGroupSpec(scheduling_policy=policy)
    )


def _member(name: str) -> models.Pod:
    return models.Pod.model_validate(EXAMPLES["Pod"] | {"metadata": {"name": name}})


def test_apply_takes_models_among_dicts() -> None:
    cluster = MemoryCluster(models.Node.model_validate(EXAMPLES["Node"]))
    cluster.apply([_gang(2), _member("a"), _member("b").to_manifest()])
    cluster.settle()
    assert ganger.quorum_of(cluster.state, "default/train").scheduled == 2


def test_whatif_takes_one_model_or_several() -> None:
    with ganger.open(REPO / "examples/incidents/too-few-gpus.jsonl") as cluster:
        assert cluster.whatif(_gang(1)) == cluster.whatif(_gang(1).to_manifest())
        assert "default/train" in str(cluster.whatif([_gang(1), _member("a")]).jobs)


def test_admission_refuses_a_model_with_the_text_of_kubernetes() -> None:
    text = r"spec.schedulingPolicy.gang.minCount: Invalid value: -1: must be greater than or equal to 1"
    with pytest.raises(Invalid, match=text):
        MemoryCluster().apply([_gang(-1)])


@pytest.mark.slow
def test_a_cluster_in_python_does_not_import_pydantic() -> None:
    program = (
        "import sys, ganger, ganger.testing.memory_cluster, ganger.testing.manifests as m;"
        "ganger.open('examples/incidents/too-few-gpus.jsonl').whatif(m.node('a'));"
        "sys.exit('pydantic' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", program], cwd=REPO, check=False).returncode == 0
