"""A job can be stopped although it has never started."""

from support.commands.cli_world import Ganger
from support.paths import DATA

NIGHT = DATA / "changes" / "kueue-night.jsonl.zst"


def test_a_stop_does_not_lead_the_headline_of_a_stuck_job_that_never_started(capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    _, out, _ = ganger("why", "job/badimg", "-n", "students", "-f", str(NIGHT))
    assert out.startswith("Job students/badimg cannot start: image reg.example/train:lates ")
    assert "it was evicted by kueue (ClusterQueueStopped)" in " ".join(out.split())
