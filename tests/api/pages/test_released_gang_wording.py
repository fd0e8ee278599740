"""A short gang that is released is nowhere said to be preempted."""

from ganger.cli.text.whatif import render_whatif
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import configuration
from ganger.whatif.whatif import whatif
from support.objects.build import group, node, pod
from support.running.api_world import CORE, GROUPS, PODS, Api

RELEASING = configuration(ganger={"policy": "gpu", "releaseShortGangAfter": "1m"})


def _add_short_gang(api: Api) -> None:
    """Two of three members are left, and another Pod could use their room."""
    api.served.requests.cluster.configure(configuration(ganger={"policy": "gpu"}))
    api.post(f"{CORE}/nodes", node("a", gpu=3))
    api.post(GROUPS, group("g", 3))
    api.post(PODS, *(pod(f"g-{number}", gpu=1, group="g") for number in range(3)))
    api.settle()
    api.served.requests.cluster.delete([(POD, "default/g-2")])
    api.post(PODS, pod("other", gpu=3))
    api.settle()
    api.clock.advance_to(api.clock.now() + 300 * SECOND)
    api.settle()


def test_whatif_calls_pods_of_a_short_gang_released_not_preempted(api: Api) -> None:
    _add_short_gang(api)
    text = render_whatif(whatif(api.served.cluster, lambda fork: [fork.configure(RELEASING)])).plain
    assert "2 released for Pod/default/other" in " ".join(text.split())
    assert "preempted" not in text


def test_page_and_history_call_a_short_gang_released_not_preempted(api: Api) -> None:
    _add_short_gang(api)
    api.served.requests.cluster.configure(RELEASING)
    api.settle()
    page = api.client.get("/ui/namespaces/default/podgroups/g").text
    story = api.client.get("/ganger/v1/namespaces/default/podgroups/g/history?view=story").text
    assert "<dt>Released</dt><dd>because it was below its minimum, for " in page
    assert "2 Pods were released" in story
    assert "preempted" not in (page + story).lower()
