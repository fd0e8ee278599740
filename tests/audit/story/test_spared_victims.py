"""A story does not show a preemption that was called off as an eviction."""

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.store.log_reader import LogReader
from support.running.staged_failures import StagedFailures


def preemptions(staged, **how):
    items = build_story_page(Excerpt(staged.world.cluster, Ref("Job", "blue", "low")), **how).items
    return ["; ".join(each.facts[:2]) for each in items if each.type == "PodEvicted"]


def test_story_distinguishes_called_off_preemption_from_real_one(sqlite_store):
    staged = StagedFailures(LogReader(sqlite_store, "real"), 2).submit("blue/low", 2).run(10)
    staged.world.server.denied_namespaces.add("red")
    staged.submit("red/urgent", 2, priority=10).run(30)
    called_off = "the preemption of 2 Pods by PodGroup/red/urgent was cancelled; they were not stopped"
    assert {each.partition(" (")[0] for each in preemptions(staged)} == {called_off}
    hidden = preemptions(staged, sees=lambda subject: "red/" not in subject)
    assert all("was cancelled" in each and "urgent" not in each for each in hidden)
    staged.world.server.denied_namespaces.clear()
    texts = preemptions(staged.run(600))
    assert texts[0].startswith(called_off)
    assert (
        texts[-1] == "2 Pods were preempted by PodGroup/red/urgent; "
        "stop 1: it was preempted by Job red/urgent after 44s"
    )
    assert (
        preemptions(staged, sees=lambda subject: "red/" not in subject)[-1]
        == "2 Pods were preempted; stop 1: it was preempted by a Job in another namespace after 44s"
    )
