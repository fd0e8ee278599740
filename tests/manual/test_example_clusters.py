"""The files in examples/clusters are made from recordings of real clusters."""

import gzip
import json
import re
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from support.objects.saved import saved_cluster
from support.paths import DATA
from support.running.observed import RECORDINGS, as_listed, read_changes, recorded

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "examples" / "clusters"
AUDITED = RECORDINGS / "clusters" / "audit" / "full"


class Waiting(NamedTuple):
    """The first `changes` of a recording, after which its gang waits."""

    recording: str
    changes: int


FILES = {
    "jobset": Waiting("jobset/no-room-for-one", 35),
    "kai": Waiting("kai/gang-lacks-gpus", 63),
    "kueue": Waiting("kueue/not-admitted-quota", 19),
    "kueue-admitted": Waiting("kueue/admitted-but-no-room", 38),
    "leaderworkerset": Waiting("lws/lacks-gpus", 61),
    "scheduler-plugins": Waiting("coscheduling/gang-lacks-gpus", 208),
    "volcano": Waiting("volcano/gang-lacks-gpus", 40),
}
SYMPTOMS = {
    "no-pods": ("reports/quota-needs-limits/cluster.json.gz", "team-ac"),
    "pending": ("reports/fragmented/cluster.json.gz", "team-cb"),
    "half-started": ("reports/two-half-started/cluster.json.gz", "team-bh"),
    "image-pull": ("kubelet/cases.json.gz:pull-notfound", "team-a"),
}
"""The saved cluster of each file, and its namespace, which is renamed to `research`."""


def _objects(name: str) -> dict[str, Any]:
    """What `kubectl get` would have printed of the cluster of an example."""
    if name in SYMPTOMS:
        source, namespace = SYMPTOMS[name]
        items = saved_cluster(source)
        renamed = json.loads(json.dumps(items).replace(namespace, "research"))
        return {"apiVersion": "v1", "kind": "List", "items": renamed}
    if name == "kueue-lent":
        text = gzip.decompress(
            (DATA / "saved_clusters/quota/named/lent-no-reclaim/after.json.gz").read_bytes()
        )
        text = re.sub(rb"n04-([ab])\b", rb"team-\1", text).replace(b"n04-", b"")
        return json.loads(text.replace(b"n04", b"research"))
    if name in ("native", "one-more-node"):
        changes = read_changes(AUDITED / "gang-lacks-gpus.jsonl")
        return as_listed(changes[:22] if name == "native" else changes[22:23])
    return as_listed(recorded(FILES[name].recording)[: FILES[name].changes])


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("name", ["native", "one-more-node", "kueue-lent", *FILES, *SYMPTOMS])
def test_example_cluster_files_match_their_recordings(name: str, request: pytest.FixtureRequest) -> None:
    path, text = EXAMPLES / f"{name}.json", json.dumps(_objects(name), indent=1) + "\n"
    if request.config.getoption("--rewrite-golden"):
        path.write_text(text, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == text


def test_example_audit_log_is_a_byte_copy_of_the_fixture(request: pytest.FixtureRequest) -> None:
    path, recording = EXAMPLES / "audit.jsonl", (AUDITED / "gang-lacks-gpus.audit.jsonl").read_bytes()
    if request.config.getoption("--rewrite-golden"):
        path.write_bytes(recording)
    assert path.read_bytes() == recording
