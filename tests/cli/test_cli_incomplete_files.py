"""What a file hides, damages or leaves out is never taken for absent."""

import json
import shutil

import pytest
import yaml

from support.objects.build import pod
from support.paths import DATA
from support.questions.asking import report

CAUSE = "it needs 3 nodes with 1 nvidia.com/gpu, and there are only 2"


@pytest.fixture
def gang():
    return json.loads((DATA / "saved_files" / "cluster.json").read_text())["items"]


def save(path, objects):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(objects))
    return str(path)


def of_kind(objects, *kinds):
    return [each for each in objects if each["kind"] in kinds]


@pytest.mark.parametrize("mask", ["***HIDDEN***", "***TOKEN_IP_1A2B3C***:80"])
def test_a_mask_without_quotes_is_text(ganger, tmp_path, gang, mask):
    for each in of_kind(gang, "Pod"):
        each["spec"]["nodeSelector"] = {"address": "secret"}
    (tmp_path / "all.yaml").write_text(yaml.safe_dump(gang).replace("secret", mask))
    answer = ganger("why", "train", "-f", str(tmp_path))
    assert f"address={mask}" in answer.unwrapped
    assert "has redacted values, which are read as text: all.yaml" in answer.err


def test_whole_numbers_may_have_a_decimal_point(ganger, tmp_path, gang):
    for each in gang:
        each["metadata"]["generation"] = 1
    file = save(tmp_path / "all.json", json.loads(json.dumps(gang), parse_int=float))
    assert CAUSE in ganger("why", "train", "-f", file).unwrapped


@pytest.mark.parametrize("kind", ["Pod", "Node", "PodGroup"])
def test_an_unreadable_object_is_not_absent(ganger, tmp_path, gang, kind):
    of_kind(gang, kind)[0]["metadata"]["uid"] = ["REDACTED"]
    file = save(tmp_path / "all.json", gang)
    answer = ganger("why", "train", "-f", file, "--level", "2")
    assert f"some {kind}s could not be read" in answer.unwrapped + answer.err
    assert "cannot start" not in answer.unwrapped
    assert "so the list may be incomplete" in ganger("why", "-A", "-f", file).err


@pytest.mark.parametrize(("kind", "cpu"), [("Pod", 1), ("Node", 9_000_000)])
def test_whatif_cannot_tell_if_an_unreadable_object_may_decide(ganger, tmp_path, gang, kind, cpu):
    of_kind(gang, kind)[0]["metadata"]["uid"] = ["REDACTED"]
    job = save(tmp_path / "job.json", pod("new", cpu=cpu))
    answer = ganger("whatif", "-f", job, "--from", save(tmp_path / "all.json", gang))
    assert f"some {kind}s could not be read" in answer.unwrapped


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("path", "text", "expected"),
    [
        ("pods/default.json", '[{"a": "Server=***HIDDEN***;]', "some Pods could not be read"),
        ("pods/default.json", "", "some Pods could not be read"),
        ("pods-errors.json", '{"default": "timeout"}', "some Pods could not be read"),
        ("pods/other.json", '[{"a": "Server=***HIDDEN***;]', "2 of 3 created"),
        ("agents/a.yaml", "- kind: Agent\n  owners:\n  - kind: Pod\n  ip: *a", "2 of 3 created"),
    ],
)
def test_a_broken_file_puts_only_its_own_objects_in_doubt(ganger, tmp_path, gang, path, text, expected):
    gang.remove(of_kind(gang, "Pod")[0])
    save(tmp_path / "bundle" / "rest.json", gang)
    broken = tmp_path / "bundle" / "cluster-resources" / path
    broken.parent.mkdir(parents=True)
    broken.write_text(text)
    archive = shutil.make_archive(str(tmp_path / "packed"), "gztar", tmp_path / "bundle")
    assert expected in ganger("why", "train", "-f", archive).unwrapped


def test_nodes_with_the_same_mask_as_name_are_not_one_node(ganger, tmp_path, gang):
    for each in of_kind(gang, "Node"):
        each["metadata"]["name"] = "***HIDDEN***"
    answer = ganger("why", "train", "-f", save(tmp_path / "all.json", gang))
    assert "some Nodes could not be read" in answer.unwrapped


@pytest.mark.parametrize("kinds", [(), ("Job",), ("Job", "Node"), ("Job", "Node", "Namespace")])
def test_a_part_of_a_job_blames_no_controller(ganger, tmp_path, kinds):
    objects = report("cpu-leftovers")
    waiting = next(each for each in of_kind(objects, "Pod") if "nodeName" not in each["spec"])
    for job in of_kind(objects, "Job"):
        job["spec"] |= {"parallelism": 4, "completions": 4}
        job["status"]["active"] = 4
    file = save(tmp_path / "part.json", [waiting, *of_kind(objects, *kinds)])
    answer = ganger("why", f"job/{waiting['metadata']['ownerReferences'][0]['name']}", "-f", file).unwrapped
    assert "controller" not in answer
    assert "ganger dump -o dump.json" in answer
    assert "dump.json -f" not in answer
