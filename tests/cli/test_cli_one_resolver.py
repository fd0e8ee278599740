"""A name means the same for the store, `--server`, Python, `object=` and the page's search."""

import json
from contextlib import closing

import httpx2
import pytest

from ganger import open as open_cluster
from ganger.domain.kube.kinds import POD, POD_GROUP
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, Api
from support.running.threaded_server import listening
from support.running.tokens import bearer, require_tokens
from support.stores.empty_store import open_new_store

NAMES = [
    ("bert", "PodGroup/ml/bert"),
    ("ml/bert", "PodGroup/ml/bert"),
    ("pg/bert", "PodGroup/ml/bert"),
    ("podgroup/ml/bert", "PodGroup/ml/bert"),
    ("PodGroup ml/bert", "PodGroup/ml/bert"),
    ("ml/gone", "PodGroup/ml/gone"),
    ("pg/gone", "PodGroup/ml/gone"),
    ("lab/twin", "PodGroup/lab/twin"),
    ("pod/bert-0", "Pod/ml/bert-0"),  # the kind wins
    ("pod/tune", "PodGroup/pod/tune"),  # there is no such Pod
    ("jobs/etl", "PodGroup/jobs/etl"),
]


def add_gangs(api, *keys):
    for key in keys:
        namespace, name = key.split("/")
        member = pod(f"{name}-0", group=name, namespace=namespace, cpu="1m")
        api.served.requests.cluster.apply([group(name, 1, namespace=namespace), member])
    api.settle()


@pytest.fixture
def api(folder):
    with closing(open_new_store(folder / "ganger.db")) as store:
        api = Api(store)
        api.served.requests.cluster.apply([node("n1")])
        add_gangs(api, "ml/bert", "ml/gone", "ml/twin", "lab/twin", "pod/tune", "pod/bert-0", "jobs/etl")
        api.served.requests.cluster.delete([(POD, "ml/gone-0"), (POD_GROUP, "ml/gone")])
        api.settle()
        with closing(api.clusters):
            yield api


@pytest.fixture
def server(api):
    with listening(api.app) as url:
        yield url


def explained_subject(result):
    assert result.code in (0, 1), result.err
    return "{kind}/{namespace}/{name}".format_map(json.loads(result.out)["object"])


@pytest.mark.slow
def test_each_form_of_a_name_means_the_same_everywhere(ganger, api, server):
    for name, subject in NAMES:
        history = ganger("history", subject, "-o", "json").out
        for source in ((), ("--server", server)):
            assert explained_subject(ganger("why", name, "-o", "json", *source)) == subject
            assert ganger("history", name, "-o", "json", *source).out == history
        with open_cluster("ganger.db") as cluster:
            assert cluster.why(name).object.subject == subject
        assert api.get(f"{GANGER_V1}/log?object={name}") == api.get(f"{GANGER_V1}/log?object={subject}")
        kind, namespace, own_name = subject.lower().split("/")
        search = api.client.get("/ui/find", params={"object": name}, follow_redirects=False)
        assert search.headers["location"] == f"/ui/namespaces/{namespace}/{kind}s/{own_name}"


@pytest.mark.slow
def test_each_reading_command_takes_each_form(ganger, server):
    for command in (["get", "-o", "name"], ["describe", "--at", "20"], ["rejections"], ["timeline"]):
        for source in ((), ("--server", server)):
            expected = ganger(*command, "podgroup/ml/bert", *source).out
            for name in ("bert", "ml/bert", "PodGroup ml/bert"):
                result = ganger(*command, name, *source)
                assert (result.code, result.out) == (0, expected), result.err


def test_errors_say_what_is_wrong_with_a_name(ganger, server):
    for name, text in (
        ("twin", "can be podgroup/twin -n lab, podgroup/twin -n ml"),
        ("lab/etl", "nothing in namespace lab has 'etl' in its name; elsewhere: podgroup/etl -n jobs"),
        ("labs/twin", "did you mean lab/twin?"),
        ("unheard/twin", 'nor a namespace "unheard"'),
        ("ml/n1", "nothing in namespace ml has 'n1' in its name"),
        ("pod/missing", 'pods "missing" not found'),
    ):
        for source in ((), ("--server", server)):
            assert text in ganger.error("why", name, *source)


def test_whatif_deletes_by_a_whole_name_with_its_namespace(ganger, server):
    for source in ((), ("--server", server)):
        result = ganger("whatif", "--delete", "ml/bert", *source)
        assert "bert" in result.out
        assert "give its whole name" in ganger("whatif", "--delete", "ml/ber", *source).err


def test_delete_never_guesses(ganger, api):
    for name in ("bert", "ml/bert", "pg/bert", "pod/tune"):
        assert ganger("delete", name).code == 2
    assert ganger("delete", "PodGroup ml/bert").code == 0


@pytest.mark.slow
def test_names_of_other_tenants_change_no_answer(ganger, api, server, folder, monkeypatch):
    require_tokens(api, folder, ada={"namespaces": ["ml", "jobs"]})

    def find(name):
        reply = httpx2.get(f"{server}{GANGER_V1}/find", params={"object": name}, headers=bearer("ada"))
        return reply.status_code, reply.json()

    codes = {"twin": 200, "ber": 200, "pg/gone": 200, "jobs/etl": 200, "pod/secret": 404, "secret": 404}
    codes |= {
        "ml/secret": 404,
        "ml/secrat": 404,
        "pg/secret": 404,
        "e": 404,
        "far/secret": 403,
        "farr/secret": 403,
    }
    answers = {name: find(name) for name in codes}
    assert {name: code for name, (code, _) in answers.items()} == codes
    add_gangs(api, "far/secret", "pod/secret", "default/twin", "far/ber", "far/gone")
    assert {name: find(name) for name in codes} == answers

    monkeypatch.setenv("GANGER_TOKEN", bearer("ada")["Authorization"].removeprefix("Bearer "))
    assert explained_subject(ganger("why", "twin", "-o", "json", "--server", server)) == "PodGroup/ml/twin"
    assert 'in the namespace "far"' in ganger.error("why", "far/secret", "--server", server)
