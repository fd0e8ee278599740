"""The terminal, the page, the agent and an Event have the same headline."""

import pytest

from ganger.api.pages.formatting import shorten_gpu_amounts
from ganger.cli.main import run
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Audience
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.testing.manifests import priority_class
from ganger.why.answer.headline import headline_of
from ganger.why.checks.runner import headline_text_for
from ganger.why.question import why
from support.commands.agent import in_process
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import Api


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("saved", "namespace", "kind", "name"),
    [("native", "default", "podgroup", "llm"), ("kueue", "default", "job", "train")],
)
def test_cli_page_and_agent_show_the_same_headline_and_remedies(
    api: Api, capsys: pytest.CaptureFixture[str], saved: str, namespace: str, kind: str, name: str
) -> None:
    file = REPO / "examples" / "clusters" / f"{saved}.json"
    with in_process(file) as agent:
        told = agent.ask("why", name=f"{kind}/{name}", namespace=namespace)
    run(["why", f"{kind}/{name}", "-n", namespace, "-f", str(file), "--level", "2"])
    terminal = capsys.readouterr().out
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.requests.cluster, api.clock, [source])
    page = Page(api.client.get(f"/ui/namespaces/{namespace}/{kind}s/{name}").text).text

    assert " ".join(terminal.split()).startswith(told["summary"])
    state_and_summary = told["summary"].partition(f"/{name} ")[2].removeprefix("is ")
    assert shorten_gpu_amounts(state_and_summary)[1:] in page
    assert len(told["wouldHelp"]) > 1
    words = [each for remedy in told["wouldHelp"] for each in (remedy["change"], *remedy.get("commands", ()))]
    for view in (" ".join(terminal.split()), page):
        helps = view[view.index("Would help") :]
        places = [helps.index(each) for each in words]
        assert places == sorted(places)
        assert helps.count("(tested") == sum(each["proved"] for each in told["wouldHelp"])


def test_event_message_has_the_same_redacted_cause_as_tenant_headline(api: Api) -> None:
    """The Event lacks the outlook and the holders, which change with each job that comes or goes."""
    cluster, holder = api.served.requests.cluster, pod("secret", gpu=4, node="n0")
    holder["metadata"]["namespace"] = "other"
    cluster.apply([node("n0", gpu=8), holder, group("g", 1), pod("a", gpu=8, group="g")])
    api.settle()
    headline = headline_of(why(cluster, POD_GROUP, "default/g", sees=Audience.for_tenant("default").sees))
    event = headline_text_for(cluster, "PodGroup/default/g", api.clock.now())
    need = "it needs a node with 8 nvidia.com/gpu free"
    assert event == f"{need}, and no eligible node has more than 4"
    assert headline.summary.startswith(need)
    assert headline.summary.endswith("more than 4")
    details = "; ".join(headline.clauses)
    assert "a Pod in another namespace, which runs until it is deleted" in details
    assert "restartPolicy" in details
    assert "secret" not in f"{headline.summary} {details}"


def test_preemptor_page_shows_no_placement_exists_until_victims_end(api: Api) -> None:
    cluster = api.served.requests.cluster
    cluster.apply([priority_class("high", 100), node("n0", gpu=8), pod("cheap", gpu=8, node="n0")])
    cluster.apply([pod("urgent", gpu=8, priorityClassName="high")])
    api.settle()
    events = [each["event"] for each in api.get("/ganger/v1/namespaces/default/pods/urgent/history")["items"]]
    preempting = next(each["position"] for each in events if each["type"] == "PodNominated")
    page = Page(api.client.get(f"/ui/namespaces/default/pods/urgent?level=2&at={preempting}").text).text
    assert "no placement exists until the Pods in its way are gone: it requests 8" in page
