"""What a tenant sees of a cause follows from the types of its parts, and not from what a server has read."""

from contextlib import closing, contextmanager

import pytest

from ganger.api.tenants.common_words import WORD
from ganger.api.tenants.read_names import ReadNames
from ganger.api.tenants.texts import TextRedactor
from ganger.audit.periods.examination import examine
from ganger.domain.kube.phrase import Audience, Private, QuotedText, Ref, phrase
from ganger.domain.kube.times import SECOND
from ganger.history.lookup.jobs import all_jobs
from ganger.why.case.case import Case
from support.objects.build import node, pod
from support.objects.saved import saved_cluster, saved_names
from support.running.advising import Advising, refused
from support.running.api_world import GANGER_V1, Api
from support.running.observed import added, observed
from support.running.tokens import bearer, require_tokens

READER, ADMIN = bearer("ada"), bearer("root")
OURS = f"{GANGER_V1}/namespaces/default"

OUR_WORDS = {"get", "leaders", "need", "reserve", "restarted", "retrieve", "sees", "sysctl", "them"}
"""ganger's own words which some saved message has, too. The judge takes them for names."""
OWN_FIELDS = {"epochs"}
"""The kubelet repeats these from the job's own Pod, of which the log has only some fields."""


def _untyped_texts(parts, audience):
    """Yield the texts which `audience` gets as they are."""
    for part in parts:
        if isinstance(part, str):
            yield part
        elif isinstance(part, Private):
            is_visible = audience.sees(part.about.subject)
            yield from _untyped_texts(phrase(part.text if is_visible else part.otherwise), audience)


def _phrases_of(examination):
    yield from (examination.summary, examination.detail)
    for finding in examination.findings:
        yield finding.sentence
        yield from (remedy.phrase for remedy in finding.remedies)


@pytest.mark.slow(one_in=29, ci_one_in=3)
@pytest.mark.parametrize("name", saved_names())
def test_a_filter_that_has_read_the_whole_log_finds_no_name_outside_the_typed_parts(name, tmp_path):
    with observed(tmp_path, added(*saved_cluster(name)), listed=True) as cluster:
        index = ReadNames(cluster, cluster)
        list(cluster.log.read())
        leaks = {}
        for ref in all_jobs(cluster, cluster.state, None):
            judge = TextRedactor(index, ref.namespace.__eq__, ())
            audience = Audience(
                ref.namespace, lambda subject, judge=judge: not judge.is_hidden_object(subject)
            )
            case = Case(cluster, cluster.state, cluster.state.at, ref).with_foreign_pods_queued()
            for each in _phrases_of(examine(case)):
                for text in _untyped_texts(each, audience):
                    hidden = set(WORD.findall(text)) - set(WORD.findall(judge(text))) - OUR_WORDS - OWN_FIELDS
                    leaks |= dict.fromkeys(hidden, text)
    assert leaks == {}


@contextmanager
def _new_server(store, tmp_path):
    api = Api(store)
    api.clock.advance_to(api.clock.now() + 3600 * SECOND)  # only final periods are listed
    with closing(api.clusters):
        require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
        yield api


def _record_failed_binding(store):
    """A webhook of another tenant refuses the binding of Pod `a`."""
    waiting = refused(pod("a"), 'binding rejected: admission webhook "zzhook.zzteam.svc" denied the request')
    waiting["status"]["conditions"][0]["reason"] = "SchedulerError"
    Advising(store, node("n1"), waiting)


def _summaries(value):
    """Yield the summaries of all causes and findings in decoded JSON."""
    if isinstance(value, dict):
        if "code" in value:
            yield value["summary"]
        value = list(value.values())
    if isinstance(value, list):
        for each in value:
            yield from _summaries(each)


@pytest.mark.parametrize(
    "url",
    [
        f"{GANGER_V1}/periods",
        f"{GANGER_V1}/rejections?explain=true",
        f"{OURS}/pods/a/history?view=story",
        f"{OURS}/pods/a/why",
    ],
)
def test_a_server_that_has_indexed_no_message_hides_the_names_in_a_cause(
    sqlite_store, tmp_path, monkeypatch, url
):
    _record_failed_binding(sqlite_store)
    with _new_server(sqlite_store, tmp_path) as api:
        whole = list(_summaries(api.get(url, **ADMIN)))  # the store keeps what this has examined
        informed = list(_summaries(api.get(url, **READER)))
    monkeypatch.setattr("ganger.api.tenants.names._OwnerWords.add_free_text", lambda *_: None)
    with _new_server(sqlite_store, tmp_path) as api:
        uninformed = list(_summaries(api.get(url, **READER)))

    assert "webhook zzhook.zzteam.svc did not allow the binding to a node" in whole
    assert informed == uninformed == [each.replace("zzhook.zzteam.svc", "(hidden)") for each in whole]


def test_the_words_of_a_message_stay_in_gangers_own_cause(api, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
    record = Advising(api.served.cluster.log.store, node("n1"), pod("a", cpu="99"))
    api.served.cluster.refresh()
    text = api.get(f"{OURS}/pods/a/why", **ADMIN)["findings"][0]["text"]
    record.see(refused(pod("b"), text))
    api.served.cluster.refresh()

    assert "(hidden)" in api.get(f"{OURS}/pods/b/why", **READER)["summary"]
    assert api.get(f"{OURS}/pods/a/why", **READER)["findings"][0]["text"] == text


def test_a_cause_names_the_jobs_own_queue_although_no_user_of_it_was_indexed(api, tmp_path, monkeypatch):
    monkeypatch.setattr("ganger.api.tenants.names.NameIndex._add_user", lambda *_: None)
    Advising(api.served.cluster.log.store, *saved_cluster("gangs/kai-dra-over-limit.json.gz"))
    api.served.cluster.refresh()
    (namespace,) = {pod.namespace for pod in api.served.cluster.state.pods.values() if pod.node is None}
    require_tokens(api, tmp_path, ada={"namespaces": [namespace]}, root={"namespaces": ["*"]})
    url = f"{GANGER_V1}/why?namespace={namespace}"
    shown, whole = (list(_summaries(api.get(url, **user))) for user in (READER, ADMIN))

    assert "KAI's Queue " in whole[0]
    assert shown == whole


def test_the_cause_of_another_object_keeps_the_types_of_its_queues_and_quotes():
    queue, quote = Ref("ClusterQueue", "", "gpu"), QuotedText("hook")
    own, other = Ref("Secret", "ml", "token"), Ref("Job", "other", "eval")
    cause = (own, Private(own, (queue, other), ""), Private(other, (quote,), "gone"), quote)

    assert Audience.for_tenant("ml").narrow(cause) == (
        "Secret token",
        Private(own, (queue, "a Job in another namespace"), ""),
        "gone",
        quote,
    )
