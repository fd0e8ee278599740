"""Files as people save them give the answer of the clean file."""

import gzip
import io
import json
import lzma
import shutil
import tarfile
import zipfile

import pytest
import yaml

from support.objects.build import node, pod
from support.paths import DATA

SAVED = DATA / "saved_files"
CLEAN = (SAVED / "cluster.json").read_text()
ITEMS = json.loads(CLEAN)["items"]
ANSWER = "it needs 3 nodes with 1 nvidia.com/gpu, and there are only 2"
WARNING = "Warning: v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"
FORBIDDEN = (
    'Error from server (Forbidden): volumeattachments.storage.k8s.io is forbidden: User "ana" cannot list'
    ' resource "volumeattachments" in API group "storage.k8s.io" at the cluster scope'
)
LOG = "==== {} logs for container main of pod default/a ====\n"


def as_list(items):
    return {"apiVersion": "v1", "items": items, "kind": "List", "metadata": {"resourceVersion": ""}}


def of_kind(kind):
    """The objects of `kind` as an API server lists them: without kind."""
    return [
        {field: value for field, value in item.items() if field not in ("apiVersion", "kind")}
        for item in ITEMS
        if item["kind"] == kind
    ]


def as_json(value):
    return json.dumps(value, indent=4) + "\n"


def as_tar(files):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def as_zip(files):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        for path, content in files.items():
            archive.writestr(path, content)
    return packed.getvalue()


HALVES = as_list(ITEMS[:5]), as_list(ITEMS[5:])
NO_NODES = as_list([item for item in ITEMS if item["kind"] != "Node"])
NODES = {"apiVersion": "v1", "items": of_kind("Node"), "kind": "NodeList"}
FORMS = {
    "appended JSON": "".join(map(as_json, HALVES)),
    "appended YAML": "".join(map(yaml.safe_dump, HALVES)),
    "appended objects": "".join(map(yaml.safe_dump, ITEMS)),
    "YAML, then JSON": yaml.safe_dump(HALVES[0]) + as_json(HALVES[1]),
    "JSON, then YAML": as_json(HALVES[0]) + yaml.safe_dump(HALVES[1]),
    "twice": CLEAN + CLEAN,
    "jq .items": as_json(ITEMS),
    "jq .items[]": "".join(map(as_json, ITEMS)),
    "jq -c .items[]": "\n".join(map(json.dumps, ITEMS)),
    "jq -s": as_json(HALVES),
    "yq .items": yaml.safe_dump(ITEMS),
    "indented items": "kind: List\nitems:\n" + "".join(f"  - {json.dumps(item)}\n" for item in ITEMS),
    "aliases of other items": yaml.safe_dump(as_list([*ITEMS, ITEMS[0]])),
    "typed list in JSON": as_json(NODES) + as_json(NO_NODES),
    "typed list in YAML": yaml.safe_dump(NODES) + yaml.safe_dump(NO_NODES),
    "lists without items": as_json(as_list(None)) + CLEAN + yaml.safe_dump(as_list(None)),
    "messages around YAML": f"{WARNING}\n{yaml.safe_dump(as_list(ITEMS))}No resources found\n",
    "copied from a ticket": f"```yaml\n$ kubectl get all -o yaml\n{yaml.safe_dump(as_list(ITEMS))}```\n",
    "objects in a log": CLEAN + LOG.format("START") + as_json(node("n9")) + "{ cut" + LOG.format("END"),
}


@pytest.fixture
def clean(ganger):
    return ganger("why", "train", "-f", str(SAVED / "cluster.json"))


@pytest.mark.slow(one_in=19, ci_one_in=5)
@pytest.mark.parametrize("text", FORMS.values(), ids=FORMS)
def test_why_gives_the_same_answer_for_every_dump_format_and_encoding(ganger, folder, clean, text):
    (folder / "unix").write_text(text)
    (folder / "windows").write_text(text, encoding="utf-16", newline="\r\n")
    assert ANSWER in clean.unwrapped
    for name in ("unix", "windows"):
        told = ganger("why", "train", "-f", name)
        assert (told.out, told.err.splitlines()[0]) == (clean.out, clean.err.splitlines()[0])


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", ["by-kind", "support-bundle.tar.gz", "must-gather.zip"])
def test_why_reads_folders_support_bundles_and_must_gather_archives(ganger, folder, name):
    paths = [SAVED / name]
    if paths[0].is_file():
        shutil.unpack_archive(paths[0], folder / "unpacked")
        paths.append(folder / "unpacked")
    for path in paths:
        told = ganger("why", "train", "-f", str(path))
        assert ANSWER in told.unwrapped
        assert "3 Pods, 2 Nodes, 1 PodGroup." in told.err


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("pack", [as_zip, as_tar, lambda files: gzip.compress(as_tar(files))])
def test_unrelated_and_broken_files_in_a_bundle_do_not_change_the_answer(ganger, folder, clean, pack):
    files = {
        "b/cluster-resources/nodes.json": as_json(of_kind("Node")).encode(),
        "b/rest.json.gz": gzip.compress(as_json(NO_NODES).encode("utf-16")),
        "b/cluster-resources/groups.json": b'[{"kind": "APIResourceList", "resources": [{"kind": "Pod"}]}]',
        "b/cluster-resources/pvs-errors.json": json.dumps([FORBIDDEN]).encode(),
        "b/cluster-resources/pods/empty.json": b"[]",
        "b/pods/a/main.log": as_json(node("n9")).encode(),
        "b/._rest.json": b"\0\5kind: Pod",
        "b/broken.yaml": b"{{ .Values }}: [",
        "b/etcd.tar.gz": b"",
        "../outside.json": b"{}",
    }
    (folder / "bundle").write_bytes(pack(files))
    told = ganger("why", "train", "-f", "bundle")
    assert told.out == clean.out
    assert "VolumeAttachments were not read" in told.err
    assert "not opened (b/etcd.tar.gz)" in told.err
    assert [path.name for path in folder.iterdir()] == ["bundle"]


@pytest.mark.parametrize("versions", [("9", "10"), ("10", "9")])
def test_duplicate_object_with_the_higher_resource_version_wins(ganger, folder, versions):
    for name, version in zip("ab", versions, strict=True):
        copy = pod("p", node=f"n{version}")
        copy["metadata"]["resourceVersion"] = version
        (folder / f"{name}.json").write_text(as_json(copy))
    assert json.loads(ganger("get", "pod", "p", "-o", "json", "--from", ".").out)["spec"]["nodeName"] == "n10"


@pytest.mark.parametrize("name", ["cluster-info-dump.txt", "cluster-info-dump"])
def test_why_reads_cluster_info_dump_and_notes_it_lacks_podgroups(ganger, name):
    told = ganger("why", "pod/llm-0", "-f", str(SAVED / name))
    assert told.out.startswith("Pod default/llm-0 is Unschedulable")
    assert "read 6 Events, 3 Nodes, 3 Pods." in told.err
    assert "saves no PodGroups" in told.err


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("text", "note"),
    [
        pytest.param(f"{WARNING}\n{CLEAN}", f"f: kubectl said: {WARNING}", id="a warning"),
        pytest.param(f"{CLEAN}{FORBIDDEN}\n", "VolumeAttachments were not read", id="forbidden"),
        pytest.param(
            f"{CLEAN}error: EOF\n", "f may lack objects, since kubectl said: error: EOF", id="error"
        ),
    ],
)
def test_kubectl_warnings_and_errors_in_a_dump_become_stderr_notes(ganger, folder, clean, text, note):
    (folder / "f").write_text(text)
    told = ganger("why", "train", "-f", "f")
    assert told.out == clean.out
    assert note in told.err


def test_empty_list_file_is_accepted_with_others_but_rejected_alone(ganger, clean):
    empty = str(SAVED / "no-budgets.yaml")
    assert ganger("why", "train", "-f", str(SAVED / "cluster.json"), "-f", empty) == clean
    assert "no-budgets.yaml has no Node, Pod or PodGroup: run" in ganger.error("why", "train", "-f", empty)


@pytest.mark.parametrize(("options", "namespace"), [([], "default"), (["-n", "ml"], "ml")])
def test_manifests_without_a_namespace_get_the_given_or_default_one(ganger, options, namespace):
    told = ganger("why", "train", "-f", str(SAVED / "no-namespace.yaml"), *options)
    assert told.out.startswith(f"PodGroup {namespace}/train cannot start")
    assert "3 Pods with 2 nvidia.com/gpu each, and only 2 will fit" in told.unwrapped
    assert "1970" not in told.out + told.err


def test_requests_default_to_limits_in_a_handwritten_pod_manifest(ganger, folder):
    pods = [pod("old", gpu=8, node="n1"), pod("new", gpu=8)]
    for each in pods:
        del each["spec"]["containers"][0]["resources"]["requests"]
    (folder / "pool.json").write_text(json.dumps(as_list([node("n1", gpu=8), *pods])))
    told = ganger("why", "new", "-f", "pool.json")
    assert "it needs a node with 8 nvidia.com/gpu free" in told.unwrapped
    assert "nvidia.com/gpu is used by Pod old (8)" in told.out


@pytest.mark.parametrize("odd", [b'"\xff"', b"[" * 700 + b"]" * 700, b"9" * 5000], ids=len)
def test_pod_gets_default_namespace_despite_garbage_in_unread_fields(ganger, folder, odd):
    lone = pod("p", gpu=8, hostname="ODD")
    del lone["metadata"]["namespace"]
    text = json.dumps(as_list([node("n1"), lone])).encode()
    (folder / "odd.json").write_bytes(text.replace(b'"ODD"', odd))
    assert ganger("why", "p", "-f", "odd.json").out.startswith("Pod default/p cannot start")


def test_diff_import_apply_and_delete_read_archives(ganger, folder):
    bundle = str(SAVED / "support-bundle.tar.gz")
    assert ganger("diff", "--from", bundle, "--to", str(SAVED / "must-gather.zip")).code == 0
    assert ganger("--cluster", "a", "log", "import", bundle).code == 0
    assert ganger("--cluster", "b", "log", "import", str(SAVED / "by-kind")).code == 0
    (folder / "m.zip").write_bytes(as_zip({"a/m.json": as_json([node("n1")]) + as_json(node("n2"))}))
    assert ganger.out("apply", "-f", "m.zip") == "node/n1 created\nnode/n2 created\n"
    assert ganger.out("delete", "-f", "m.zip") == 'node "n1" deleted\nnode "n2" deleted\n'


def test_configmaps_and_services_in_manifests_are_skipped_with_a_note(ganger):
    chart, skipped = str(SAVED / "helm-pods.yaml"), "skipped: 1 ConfigMap, 1 Service\n"
    assert ganger("apply", "-f", chart) == (0, "pod/tune created\n", skipped)
    assert ganger("delete", "-f", chart) == (0, 'pod "tune" deleted\n', skipped)
    told = ganger("whatif", "--from", str(SAVED / "cluster.json"), "-f", chart)
    assert "Pod default/tune would start: it fits, but no Pods of other namespaces" in told.out
    assert skipped in told.err


@pytest.mark.parametrize(
    ("api_version", "kind", "spec"),
    [
        ("example.com/v1", "Workflow", {}),
        ("v1", "ReplicationController", {}),
        ("example.com/v1", "Cluster", {"headGroupSpec": {"template": {}}}),
        ("scheduling.volcano.sh/v1beta1", "PodGroup", {}),
        ("v1", "Pods", {}),
    ],
)
def test_apply_rejects_unknown_kinds_that_may_affect_scheduling(ganger, folder, api_version, kind, spec):
    other = {"apiVersion": api_version, "kind": kind, "metadata": {"name": "a"}, "spec": spec}
    (folder / "f").write_text(as_json([node("n1"), other]))
    assert f'no matches for kind "{kind}"' in ganger.error("apply", "-f", "f")


TAR = as_tar({"a.json": CLEAN.encode(), "b.json": b"{}"})
WHOLE = yaml.safe_dump(as_list(ITEMS))


@pytest.mark.parametrize(
    ("content", "told"),
    [
        pytest.param(TAR[: TAR.index(b"b.json")], "f is a damaged archive", id="tar cut between files"),
        pytest.param(TAR[:2000], "f is a damaged archive", id="tar cut in a file"),
        pytest.param(gzip.compress(TAR)[:-4], "cannot be decompressed", id="gzip without end"),
        pytest.param(as_zip({"a.json": CLEAN})[:-30], "f is a damaged archive", id="zip cut"),
        pytest.param(as_zip({"a.json": CLEAN[:-30]}), "f/a.json ends in the middle", id="JSON cut in a zip"),
        pytest.param(
            as_zip({"a.yaml": WHOLE[: WHOLE.index("kind: List")]}),
            "f/a.yaml ends in the middle",
            id="YAML cut in a zip",
        ),
        pytest.param(as_zip({"a.zip": b"", "b.tgz": b""}), "f has archives in it", id="archive of archives"),
        pytest.param(lzma.compress(TAR), "f is packed with xz", id="xz"),
        pytest.param(FORBIDDEN.encode(), "(VolumeAttachments were not read", id="only an error"),
        pytest.param(
            f"{WHOLE}kind: Pod\n".encode(),
            f"f, document 1, line {WHOLE.count(chr(10)) + 1}, column 1: duplicate key 'kind'",
            id="a key twice",
        ),
    ],
)
def test_damaged_or_unsupported_file_is_rejected_with_the_cause(ganger, folder, content, told):
    (folder / "f").write_bytes(content)
    assert told in ganger.error("why", "train", "-f", "f")


@pytest.mark.parametrize(
    ("limit", "content", "told"),
    [
        ("limits.MOST_OBJECTS", as_json(ITEMS).encode(), "has more than 2 objects"),
        ("limits.MOST_OBJECTS", WHOLE.encode(), "has more than 2 objects"),
        ("limits.MOST_OBJECTS", b"---\n" * 5, "has more than 2 objects"),
        ("limits.MOST_FILES", as_zip(dict.fromkeys("abc", b"")), "has more than 2 files"),
        ("limits.MAX_FILE_BYTES", as_zip({"a.json": b"{}", "b.json": b"{}"}), "the limit for JSON and YAML"),
        ("objects.MOST_OF_OBJECT", CLEAN.encode(), "the limit for an object"),
        ("containers.MOST_UNPACKED", TAR, "GiB, the limit"),
        ("containers.MOST_OF_INDEX", as_zip({"a": b""}), "has a table of contents of more than"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_files_over_a_size_or_count_limit_are_rejected(ganger, folder, monkeypatch, limit, content, told):
    monkeypatch.setattr(f"ganger.sources.saved.{limit}", 2)
    (folder / "f").write_bytes(content)
    assert told in ganger.error("why", "train", "-f", "f")
    assert told in ganger.error("apply", "-f", "f")


@pytest.mark.parametrize("name", ["job.yaml", "jobset.yaml"])
def test_apply_and_whatif_expand_a_job_or_jobset_into_pods(ganger, name):
    manifest = str(SAVED / name)
    assert ganger("apply", "-f", manifest).out == "pod/tune-0 created\npod/tune-1 created\n"
    assert ganger("apply", "-f", manifest).out == "pod/tune-0 unchanged\npod/tune-1 unchanged\n"
    told = ganger("whatif", "--from", str(SAVED / "cluster.json"), "-f", manifest, "-n", "team")
    assert " team/tune would start: it fits, but no Pods of other namespaces" in " ".join(told.out.split())
