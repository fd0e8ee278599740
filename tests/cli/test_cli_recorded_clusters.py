"""What the commands print about recorded clusters of other systems."""

import pytest

from support.commands.cli_world import Ganger
from support.running.observed import RECORDINGS


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("recording", "words", "texts"),
    [
        pytest.param(
            "foreign/coscheduling/gang-lacks-gpus",
            ["why", "train", "--at", "2026-12-17T07:33:00Z"],
            ["it fits now", "3 Pods fit on n1, n2, n3", "(ganger agreed at that time)"],
            id="there is room since the refusal",
        ),
        pytest.param(
            "foreign/kueue/not-admitted-quota",
            ["why", "train", "--at", "2026-12-17T07:05:05Z"],
            ["raise the quota for nvidia.com/gpu in flavor h100 by 2 (not tested)"],
            id="more quota would help",
        ),
        pytest.param(
            "audit/clouds/gke-gang-lacks-gpus",
            ["why", "llm", "--at", "2026-12-17T07:47:15Z"],
            ["cannot start: it needs 3 nodes with 1", "no message from its scheduler"],
            id="a log without conditions and Events",
        ),
    ],
)
def test_why_explains_coscheduling_kueue_and_gke_recordings(
    ganger: Ganger, recording: str, words: list[str], texts: list[str]
) -> None:
    (path,) = (RECORDINGS / "clusters").glob(f"{recording}.jsonl*")
    told = ganger(*words, "-f", str(path)).out
    for text in texts:
        assert text in told


def test_why_at_an_earlier_time_notes_when_the_log_ends(ganger: Ganger) -> None:
    """An answer can be about an earlier time, when less was there."""
    path = RECORDINGS / "clusters" / "foreign" / "volcano" / "gang-lacks-gpus.jsonl"
    told = ganger("why", "train", "--at", "2026-12-17T07:19:14Z", "-f", str(path))
    assert ". The log ends at 2026-12-17T07:19:17Z" in told.err
    assert "3 wanted, 0 created" in told.out


def test_why_labels_free_amounts_of_a_rack_by_rack_not_cluster(ganger: Ganger) -> None:
    path = RECORDINGS / "topology-no-rack-fits.jsonl"
    told = ganger("why", "ring", "--level", "2", "--at", "2026-11-30T04:13:46Z", "-f", str(path)).out
    assert "ring-2 does not fit on any node in rack rack-1" in told
    assert "free in rack rack-1" in told
    assert "free in cluster" not in told
