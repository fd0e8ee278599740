"""Every warning about an object of a waiting job is in the answer, whatever its reason."""

import gzip
import json
import random
import re

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA
from support.questions.asking import REPORTS, report

MESSAGE = "the flux capacitor of this object is cold"
SAMPLE = 20


def saved_cases():
    for path in sorted((DATA / "saved_clusters").glob("*/cases.json.gz")):
        for name, case in json.loads(gzip.decompress(path.read_bytes())).items():
            if "ask" in case:
                yield f"{path.parent.name}/{name}", case["ask"], case.get("dump") or {"items": case["items"]}
    for path in sorted(REPORTS.glob("*/case.json")):
        yield path.parent.name, json.loads(path.read_text())["ask"], {"items": report(path.parent.name)}


CASES = {name: (ask, dump) for name, ask, dump in saved_cases() if not name.startswith("healthy")}


@pytest.fixture
def why(capsys, monkeypatch, tmp_path):
    def ask(words, dump, *more, events=()):
        listed = {"apiVersion": "v1", "kind": "List", **dump, "items": [*dump["items"], *events]}
        (tmp_path / "dump.json").write_text(json.dumps(listed))
        return Ganger(capsys, monkeypatch)("why", *words, "-f", str(tmp_path / "dump.json"), *more).out

    return ask


def event(about, dump, reason="Invented", message=MESSAGE, kind="Warning", late=0):
    """An Event of now: `late` seconds after the minute that follows the newest time of a change in `dump`."""
    times = re.findall(r'(?:[tT]ime|Timestamp|edAt)": "(\d{4}-[\d-]+T\d\d:\d\d)', json.dumps(dump))
    named = {field: about["metadata"].get(field) for field in ("name", "namespace", "uid")}
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": reason.lower(), "namespace": named["namespace"], "uid": reason},
        "involvedObject": {"apiVersion": about["apiVersion"], "kind": about["kind"], **named},
        "lastTimestamp": f"{max(times)}:59.{late}Z",
        "source": {"component": "unheard-of"},
        "type": kind,
        "reason": reason,
        "message": message,
    }


def objects_of(job, items):
    """By owner references and the names of claims, without ganger's view of a job."""
    here = [each for each in items if each["metadata"].get("namespace") == job["namespace"]]
    found = [each for each in here if (each["kind"], each["metadata"]["name"]) == (job["kind"], job["name"])]
    for owner in found:
        uid, volumes = owner["metadata"].get("uid"), owner.get("spec", {}).get("volumes", ())
        claims = [each.get("persistentVolumeClaim", {}).get("claimName") for each in volumes]
        for each in here:
            is_owned = any(ref["uid"] == uid for ref in each["metadata"].get("ownerReferences", ()))
            is_claimed = each["kind"] == "PersistentVolumeClaim" and each["metadata"]["name"] in claims
            is_part = each["kind"] not in (
                "ConfigMap",
                "ControllerRevision",
                "Secret",
                "Service",
                "ServiceAccount",
            )
            if (
                (is_owned or is_claimed)
                and is_part
                and each not in found
                and "rbac" not in each["apiVersion"]
            ):
                found.append(each)
    return found


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize("name", random.Random(8).sample(sorted(CASES), SAMPLE))
def test_a_current_warning_about_any_object_of_a_waiting_job_is_quoted(why, name):
    ask, dump = CASES[name]
    before = json.loads(why(ask, dump, "-o", "json", "--deadline", "0"))
    if before["started"] or not before["job"]:
        assert "warnings" not in before or not before["started"]
        return
    objects = objects_of(before["job"], dump["items"])
    objects = list({each["kind"]: each for each in objects}.values())
    random.Random(name).shuffle(objects)
    events = [event(each, dump, f"Invented{n}", f"{MESSAGE} ({n})", late=n) for n, each in enumerate(objects)]

    told = json.loads(why(ask, dump, "-o", "json", "--deadline", "0", events=events))
    text = why(ask, dump, events=events)

    quoted = {each["message"] for each in told.get("warnings", ())}
    assert [each["involvedObject"] for each in events if each["message"] not in quoted] == []
    assert not events or events[-1]["message"] in text
    assert len(text.splitlines()) <= 18


def waiting_pod():
    ask, dump = CASES["fragmented"]
    pods = (each for each in dump["items"] if each["kind"] == "Pod" and not each["spec"].get("nodeName"))
    return ask, dump, next(pods)


def test_text_output_quotes_three_newest_warnings_including_evictions(why):
    ask, dump, pod = waiting_pod()
    said = [
        ("Oldest", "Warning"),
        ("Older", "Odd"),
        ("Evicted", "Normal"),
        ("Newest", "Warning"),
        ("Fine", "Normal"),
    ]
    events = [event(pod, dump, reason, f"<{reason}>", kind, late) for late, (reason, kind) in enumerate(said)]

    assert re.findall(r"<(\w+)>", why(ask, dump, events=events)) == ["Newest", "Evicted", "Older"]
    assert "<Oldest>" in why(ask, dump, "-o", "json", events=events)


@pytest.mark.parametrize("more", [(), ("--level", "2"), ("-o", "json")])
def test_huge_warning_is_truncated_and_stripped_of_escape_codes(why, more):
    ask, dump, pod = waiting_pod()
    message = "\x1b[2J[red]outer\n" + "wrapped: " * 120_000 + "the disk is full"

    text = why(ask, dump, *more, events=[event(pod, dump, message=message)])

    assert "[red]outer" in text
    assert "the disk is full" in text
    assert "\x1b" not in text
    assert len(text) < len(why(ask, dump, *more)) + 3000


def test_explicit_scheduler_message_is_shown_instead_of_cannot_tell(why):
    dump = json.loads(
        gzip.decompress((DATA / "saved_clusters/gangs/kai-topology-missing.json.gz").read_bytes())
    )

    text = why(["job/train"], dump)

    assert "Requested topology dc1 does not exist" in text
    assert "cannot tell" not in text + why([], dump)
    assert "quota" not in text
