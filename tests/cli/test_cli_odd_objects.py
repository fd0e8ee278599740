"""Objects that no API server would store: each is read, or named as not understood.

Whatever stands in them, the log opens, every command can read it, and no secret is in it.
"""

import json
from collections.abc import Iterator
from contextlib import chdir
from copy import deepcopy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.testing.manifests import budget, group_with_pods, priority_class, topology_constraint
from support.commands.odd_input import NOT_THERE, ganger, no_settings, paths
from support.objects.build import composite, group, node, pod
from support.suite.rounds import rounds

Object = dict[str, Any]

SECRET = "hunter2"
ODD_VALUES: tuple[Any, ...] = (
    *(None, True, 0, -1, 2**64, 10**30, 1.5, 1e300),
    *("", "x", "a/b", "1e3Ki", "-5", "1e99999", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z", "é\u0000"),
    *([], {}, [None], {"x": None}, [{"name": "x"}], {"a": {"b": [{"c": {}}]}}),
)


def _with_secrets(manifest: Object) -> Object:
    """`manifest` with a secret wherever objects of running clusters have some."""
    metadata = manifest["metadata"]
    metadata["annotations"] = {
        **(metadata.get("annotations") or {}),
        "kubectl.kubernetes.io/last-applied-configuration": f'{{"token":"{SECRET}"}}',
    }
    metadata["managedFields"] = [{"manager": SECRET, "fieldsV1": {f"f:{SECRET}": {}}}]
    spec = manifest.get("spec", {})
    for container in spec.get("containers", ()):
        container |= {
            "args": [f"--password={SECRET}"],
            "command": ["sh", "-c", SECRET],
            "env": [{"name": "PASSWORD", "value": SECRET}],
            "livenessProbe": {"exec": {"command": [SECRET]}},
        }
    if "containers" in spec:
        template = {"metadata": {"annotations": {"key": SECRET}}, "spec": {}}
        spec["volumes"] = [
            {"name": "v", "csi": {"driver": "d", "volumeAttributes": {"key": SECRET}}},
            {"name": "w", "ephemeral": {"volumeClaimTemplate": template}},
        ]
    return manifest


def _volcano_group(name: str) -> Object:
    return {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": name, "namespace": "default", "uid": name},
        "spec": {"minMember": 2, "minResources": {"cpu": "1"}},
        "status": {"conditions": [{"type": "Unschedulable", "status": "True", "message": "too few"}]},
    }


def _workload(name: str) -> Object:
    template = _with_secrets({"spec": pod("x")["spec"], "metadata": {"labels": {"a": "b"}}})
    return {
        "apiVersion": "kueue.x-k8s.io/v1beta1",
        "kind": "Workload",
        "metadata": {"name": name, "namespace": "default", "uid": name},
        "spec": {"podSets": [{"count": 2, "template": template}]},
        "status": {"conditions": [{"type": "QuotaReserved", "status": "False", "message": "no quota"}]},
    }


def cluster() -> list[Object]:
    """Objects of all kinds that are read, with a gang that waits."""
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/2 nodes"}
    objects = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}},
        priority_class("high", 1000),
        budget("keep", labels={"app": "x"}, minAvailable=1),
        node("n1", gpu=8, labels={"zone": "a"}, taints=[{"key": "spare", "effect": "NoSchedule"}]),
        node("n2", gpu=8, labels={"zone": "b"}),
        group("trainer", 2),
        *(pod(f"trainer-{number}", gpu=8, group="trainer", labels={"app": "x"}) for number in range(2)),
        {**pod("web", cpu=1), "status": {"phase": "Running", "startTime": "2026-12-17T07:00:00Z"}},
        composite("tree", 1, **topology_constraint("zone")),
        *group_with_pods("left", 1, [1], parent="tree"),
        _volcano_group("foreign"),
        pod("foreign-0", annotations={"scheduling.k8s.io/group-name": "foreign"}, schedulerName="volcano"),
        _workload("queued"),
    ]
    objects[6]["status"] = {"phase": "Pending", "conditions": [refused]}
    objects[8]["spec"]["nodeName"] = "n1"
    return [_with_secrets(deepcopy(each)) for each in objects]


@st.composite
def mutated(draw: st.DrawFn) -> list[Object]:
    """Those objects in any order, some of them with odd values, some twice."""
    objects = cluster()
    for _ in range(draw(st.integers(1, 4))):
        number = draw(st.integers(0, len(objects) - 1))
        changed = deepcopy(objects[number])
        way = draw(st.sampled_from([way for way in paths(changed) if way not in (("kind",), ("metadata",))]))
        holder: Any = changed
        for step in way[:-1]:
            holder = holder[step]
        if draw(st.booleans()):
            holder[way[-1]] = deepcopy(draw(st.sampled_from(ODD_VALUES)))
        else:
            del holder[way[-1]]
        if draw(st.booleans()):
            objects[number] = changed
        else:
            objects.append(changed)
    return draw(st.permutations(objects))


QUESTIONS = (
    *(
        ["get", kind, "-A", "-o", how]
        for kind in ("pods", "pg,cpg", "nodes", "pc,pdb,ns")
        for how in ("wide", "yaml")
    ),
    *(
        ["why", name, "--deadline", "0.1", "--level", "3"]
        for name in ("trainer", "tree", "foreign", "queued", "web")
    ),
    *(["describe", *words] for words in (["pod", "trainer-0"], ["pg", "foreign"], ["node", "n1"])),
    *(["history", *words] for words in (["pg", "trainer"], ["pod", "web"])),
    ["whatif", "--delete", "node/n1"],
    ["queue"],
    ["replay"],
    ["log", "verify"],
    ["log", "export", "copy"],
)


@pytest.fixture(scope="module", autouse=True)
def _settings() -> Iterator[None]:
    with no_settings():
        yield


@pytest.mark.slow
@settings(max_examples=rounds(6, full=100))
@given(st.data())
def test_malformed_objects_neither_crash_commands_nor_leak_secrets(data: st.DataObject) -> None:
    objects = data.draw(mutated())
    if data.draw(st.booleans()):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    else:
        changes = st.sampled_from(["ADDED", "MODIFIED", "DELETED"])
        text = "\n".join(json.dumps({"type": data.draw(changes), "object": each}) for each in objects)
    with TemporaryDirectory() as folder, chdir(folder):
        Path("objects").write_text(text)
        imported = ganger("log", "import", "objects")
        if imported.code:
            assert imported.err.startswith("error: objects, "), imported
            assert imported.err.count("\n") == 1
            assert SECRET not in imported.err
            return
        questions = data.draw(st.lists(st.sampled_from(QUESTIONS), min_size=3, max_size=4, unique_by=str))
        for words in (*questions, ["log", "verify"], ["log", "export", "copy"]):
            answer = ganger(*words)
            known = answer.code in (0, 1) or any(
                text in answer.err
                for text in (*NOT_THERE, "not found", "can be", "nothing has", "was not read")
            )
            assert known, (words, answer)
            assert SECRET not in answer.out + answer.err
        assert SECRET not in imported.out + imported.err
        assert SECRET not in Path("copy").read_text()
        assert ganger("--cluster", "again", "log", "import", "copy").code == 0


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize(
    ("field", "value"), [("namespace", None), ("namespace", "a\0"), ("name", "a\0")], ids=repr
)
def test_invalid_name_or_namespace_does_not_fail_the_whole_import(
    field: str, value: str | None, tmp_path: Path
) -> None:
    for number in range(len(cluster())):
        objects = cluster()
        objects[number]["metadata"][field] = value
        with chdir(tmp_path):
            Path("objects").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
            imported = ganger("--cluster", f"c{number}", "log", "import", "objects")
        assert imported.code == 0, (objects[number], imported)
