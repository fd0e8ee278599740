"""A history is true to its moment: later events change no finding of an attempt or of a settled wait."""

from contextlib import closing
from typing import NamedTuple
from unittest.mock import patch

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger import decide
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.audit.story.past_job import PastJob
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.history.attempts import attempts_of
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.history import MAX_PAUSE_US
from ganger.interpreting.findings.changes import Blame
from ganger.store.read_memory import remembering_reads
from support.commands.cli_world import MemoryCluster
from support.objects.build import group, node, pod
from support.running.advising import Advising, bound, refused
from support.running.live_cluster import Live
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

NODES = ("n1", "n2")
JOBS = ("PodGroup/default/g", "Pod/default/single")
MESSAGES = ("0/2 nodes are available: 2 Insufficient cpu.", "0/2 nodes are available: 2 node(s) were full.")


class Step(NamedTuple):
    """Something that happens, and the seconds that pass afterwards. Each action reads the fields it needs."""

    action: str
    node: str = "n1"
    cpu: int = 2
    flag: bool = False
    seconds: int = 30


STEPS = st.builds(
    Step,
    action=st.sampled_from(["node", "rival", "rival", "end", "member", "member", "single", "verdict"]),
    node=st.sampled_from(NODES),
    cpu=st.sampled_from([1, 2, 4]),
    flag=st.booleans(),
    seconds=st.sampled_from([0, 1, 30, 400]),
)
ENDLESS_LATECOMER = [Step("rival"), Step("single", cpu=4), Step("verdict"), Step("rival", flag=True)]
LATE_MEMBER = [Step("node"), Step("member", seconds=0), Step("node"), Step("rival"), Step("member")]
REJECTED_AT_ONCE = [Step("rival", seconds=0), Step("member", cpu=1, seconds=0), Step("member", seconds=0)]
REJECTED_FOR_ROOM = [Step("rival", cpu=4), Step("member"), Step("member", seconds=0)]
CORDON = Step("node", flag=True, seconds=0)
LATER = [Step("verdict"), Step("single")]
NEW_VERDICT = [Step("member", seconds=0), Step("verdict"), Step("verdict", flag=True, seconds=0)]
LATE_CAUSE = [Step("single"), Step("verdict"), Step("node"), Step("rival", cpu=4), Step("verdict", flag=True)]


class Script:
    """Turns steps into objects: nodes, rivals that are already bound, a gang of two, and a single Pod."""

    def __init__(self):
        self.rivals = []
        self.waiting = {}
        self.names = (f"rival-{number}" for number in range(100))

    def objects_of(self, step):
        if step.action == "node":
            return [node(step.node, cpu="4") | {"spec": {"unschedulable": step.flag}}]
        if step.action == "rival":
            policy = "Always" if step.flag else "Never"
            self.rivals.append(
                bound(pod(next(self.names), cpu=str(step.cpu), restartPolicy=policy), step.node)
            )
            return self.rivals[-1:]
        names = {"member": ["a", "b"], "single": ["single"]}.get(step.action, [])
        for name in (each for each in names if each not in self.waiting):
            self.waiting[name] = pod(name, cpu=str(step.cpu), group=None if name == "single" else "g")
            return [self.waiting[name]]
        return []


class Simulated:
    def __init__(self, store):
        self.live = Live(store).apply(node("n1", cpu="4"), group("g", 2))
        self.cluster = self.live.cluster
        self.script = Script()

    def play(self, step):
        rivals = [key for key in self.cluster.state.pods if "rival" in key]
        if step.action == "end" and rivals:
            self.live.delete(f"Pod/{rivals[0]}", grace=0)
        self.live.apply(*self.script.objects_of(step)).wait(step.seconds)


class Observed:
    def __init__(self, store):
        self.record = Advising(store, node("n1", cpu="4"), group("g", 2))
        self.cluster = self.record.cluster
        self.script = Script()

    def play(self, step):
        clock = self.record.clock
        objects = self.script.objects_of(step)
        for each in objects:
            each["metadata"]["creationTimestamp"] = rfc3339(clock.now())
        if step.action == "verdict":
            objects = [refused(each, MESSAGES[step.flag]) for each in self.script.waiting.values()]
        if step.action == "end" and self.script.rivals:
            self.record.write([{"type": "DELETED", "object": self.script.rivals.pop(0)}])
        self.record.see(*objects, after_us=0)
        clock.advance_to(clock.now() + step.seconds * SECOND)


def findings_in_stories(cluster, last):
    """Return the findings of the attempts and the settled waits up to the event `last`."""
    found = {}
    for job in JOBS:
        excerpt = Excerpt(cluster, Ref.parse(job), until=ExcerptBound(last.at, last.position))
        times = [each.at for each in excerpt.events()]
        attempts = [each for each in excerpt.events() if each.type == "GroupAttempted"]
        with patch.object(PastJob, "blame_of", lambda *_: Blame()):  # it is costly, and in no finding
            items = build_story_page(excerpt).items
        for item in items:
            began = parse_rfc3339(item.time)
            if item.type == "GroupAttempted":
                # A single Pod can be tried again at once. Such attempts share the findings of the last one.
                shared = max((each.position for each in attempts if each.at < began + SECOND), default=0)
                found[job, item.position, "with", shared] = item.findings
            elif item.type == "VerdictObserved":
                if last.at - began > 2 * MAX_PAUSE_US:
                    found[job, item.position] = item.findings
            elif item.findings and last.at - max(began, times[-1]) > 2 * MAX_PAUSE_US:
                found[job, item.position, item.count] = item.findings  # a wait follows its last event
    return found


PASTS = {}
"""By the hash of a log and the time. Many examples begin with the same steps."""


def past_of(cluster):
    key = cluster.log.head().hash, cluster.clock.now()
    if key not in PASTS:
        with remembering_reads(cluster.log):
            PASTS[key] = read_past(cluster)
    return PASTS[key]


def read_past(cluster):
    """Return what the stories, the rejections and the lists of attempts say about the settled past."""
    last = cluster.log.get(cluster.position)
    found = findings_in_stories(cluster, last)
    for each in find_rejections(cluster, RejectionFilter(), examiner=WaitExaminer(cluster)).items:
        if not cluster.is_observed or last.at - parse_rfc3339(each.time) > 2 * MAX_PAUSE_US:
            found["rejection", each.position] = each
    for job in (each for each in JOBS if any(cluster.log.history(each, limit=1))):
        found |= {("attempt", job, each.position): each for each in attempts_of(cluster, Ref.parse(job))}
    return found


def assert_stays(cut, whole):
    """A story folds repeated steps, so it may lack an item of the cut log. No rejection may get lost."""
    for key, told in cut.items():
        if key in whole or key[0] not in JOBS:
            assert whole[key] == told, key


@pytest.mark.parametrize("kind", [Simulated, Observed])
@settings(max_examples=rounds(5, ci=30, full=500), deadline=None)
@given(st.lists(STEPS, min_size=4, max_size=14), st.floats(0, 1))
@example(steps=[*ENDLESS_LATECOMER, Step("end")], share=0.6)
@example(steps=[*ENDLESS_LATECOMER, Step("end")], share=0.7)
@example(steps=[*LATE_CAUSE, Step("node", "n2")], share=0.5)
@example(steps=[*LATE_MEMBER, Step("rival"), Step("rival", cpu=4), Step("rival")], share=0.8)
@example(steps=[*REJECTED_AT_ONCE, Step("node", "n2")], share=0.75)
@example(steps=[*REJECTED_FOR_ROOM, CORDON, *LATER], share=1)
@example(steps=[*REJECTED_FOR_ROOM, CORDON, Step("end", seconds=1), *LATER], share=1)
@example(steps=[CORDON, *NEW_VERDICT, Step("member", seconds=0)], share=0)
def test_later_events_change_no_finding(tmp_path_factory, kind, steps, share):
    with closing(open_new_store(tmp_path_factory.mktemp("cut") / "log.db")) as store:
        world = kind(store)
        cuts = []
        for step in steps:
            world.play(step)
            cuts.append(past_of(world.cluster))
        last = world.cluster.log.get(max(1, round(share * world.cluster.position)))
        cuts.append(findings_in_stories(world.cluster, last))  # this cut may divide a batch
        whole = past_of(world.cluster)
    for cut in cuts:
        assert_stays(cut, whole)


@pytest.mark.parametrize("meanwhile", [node("n2", gpu=4), pod("late", gpu=2, node="n1")], ids=["node", "pod"])
def test_an_attempt_has_the_findings_of_its_snapshot(tmp_path, meanwhile):
    def causes(folder, between):
        folder.mkdir()
        world = MemoryCluster(folder)
        with closing(world.store):
            cluster = world.cluster
            world.apply(node("n1", gpu=4), pod("holder", gpu=2, node="n1"), group("g", 1))
            world.apply(pod("g-0", gpu=4, group="g"))
            decision = decide(cluster.state, world.clock.now())
            world.apply(*between)
            cluster.commit(decision)
            story = build_story_page(Excerpt(cluster, Ref.parse(JOBS[0])))
            examiner = WaitExaminer(cluster, None)
            (rejection,) = find_rejections(cluster, RejectionFilter(), examiner=examiner).items
            return story.items[-1].findings[0].text, rejection.cause.text

    assert causes(tmp_path / "raced", [meanwhile]) == causes(tmp_path / "alone", [])
