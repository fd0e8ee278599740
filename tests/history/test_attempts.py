"""The timeline, the story and `why` count as failed attempts what `rejections` lists."""

import json
import re

import pytest

from ganger.audit.rejections import RejectionFilter, list_rejections
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.history.timeline import build_timeline
from ganger.why.question import why
from support.commands.cli_world import Ganger
from support.objects.mixed_gpus import job_with
from support.paths import DATA
from support.running.observed import added, observed, recorded, refused


@pytest.mark.parametrize(
    ("recording", "lines"), [("volcano/gang-fragmented", 64), ("kai/gang-lacks-gpus", 63)]
)
def test_all_commands_count_the_rejections_of_a_gang(recording, lines, tmp_path):
    with observed(tmp_path, recorded(recording)[:lines]) as cluster:
        (key,) = cluster.state.groups
        ref = Ref.parse(f"PodGroup/{key}")
        rejections = list_rejections(cluster, RejectionFilter(object=ref)).items
        timeline = build_timeline(cluster, about=(POD_GROUP, key))
        story = " ".join(each.text for each in build_story_page(Excerpt(cluster, ref)).items)
        assert why(cluster, POD_GROUP, key).failed_attempts == len(rejections) > 0
    assert [each.position for each in timeline.attempts] == [each.position for each in rejections]
    assert sum(map(int, re.findall(r"(\d+) rejection", story))) == len(rejections)


def test_wait_for_quota_is_no_attempt(capsys, monkeypatch):
    log = str(DATA / "stories" / "quota-wait.jsonl.zst")
    out = Ganger(capsys, monkeypatch)("timeline", "job/train", "-n", "team", "-o", "json", "-f", log)[1]
    assert {each["outcome"] for each in json.loads(out)["attempts"]} == {"scheduled"}


def test_timeline_of_job_without_gang_has_the_attempts_of_all_its_pods(tmp_path, capsys, monkeypatch):
    job, *pods = job_with("whole", "train", 2, "Unbound", "Unbound")
    refusals = [{"type": "MODIFIED", "object": refused(each, "no room")} for each in pods]
    path = tmp_path / "watch.jsonl"
    path.write_text("\n".join(map(json.dumps, [*added(job, *pods), *refusals])))
    out = Ganger(capsys, monkeypatch)("timeline", "job/train", "-n", "team", "-f", str(path))[1]
    assert "Job/team/train  2 attempts" in out
