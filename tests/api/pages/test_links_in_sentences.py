"""Which words of a sentence are links: those for the events and objects that it is known to name."""

import re

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.times import SECOND
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, Api

GANG = "/ui/namespaces/default/podgroups/g"
HOUR = 3_600 * SECOND


def _link(position: int) -> str:
    return f'<a class="named" href="/ui/log/{position}">{position}</a>'


def _story(api: Api) -> str:
    return re.findall(r'<section slot="story".*?</section>', api.client.get(GANG).text, re.DOTALL)[0]


def test_repeated_attempt_links_the_attempt_that_has_its_findings(api: Api) -> None:
    cluster = api.served.requests.cluster
    cluster.apply([node("n1", cpu="1"), group("g", 1), pod("a", cpu="2", group="g")])
    api.settle()
    cluster.apply([node("n2", cpu="2")])
    cluster.delete([(NODE, "n2")], grace=0)
    api.clock.advance_to(api.clock.now() + HOUR)
    api.settle()
    attempt = api.get(f"{GANGER_V1}/namespaces/default/podgroups/g/why")["attempt"]
    assert attempt["findingsPosition"] < attempt["position"]
    page = api.client.get(GANG).text
    assert f"(same result as at position {_link(attempt['findingsPosition'])})" in page
    assert f"with the same result as at position {_link(attempt['findingsPosition'])}<" in page


def test_story_links_the_changes_that_it_blames(api: Api) -> None:
    cluster = api.served.requests.cluster
    cluster.apply([node("n1", cpu="1"), node("n2", cpu="1")])
    api.clock.advance_to(api.clock.now() + HOUR)
    cluster.apply([node(name, cpu="1", unschedulable=True) for name in ("n1", "n2")])
    last = cluster.position
    cluster.apply([group("g", 2), pod("a", cpu="1", group="g"), pod("b", cpu="1", group="g")])
    api.settle()
    assert f"(positions {_link(last - 1)}, {_link(last)})" in _story(api)


def test_story_links_a_job_in_its_way_that_it_names_without_the_namespace(api: Api) -> None:
    cluster = api.served.requests.cluster
    cluster.apply([node("n1", cpu="1"), pod("early", cpu="1", node="n1")])
    cluster.apply([group("g", 1), pod("a", cpu="1", group="g")])
    api.settle()
    api.clock.advance_to(api.clock.now() + HOUR)
    assert '<a class="named" href="/ui/namespaces/default/pods/early">Pod early</a> used' in _story(api)
