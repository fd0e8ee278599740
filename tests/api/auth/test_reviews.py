"""Kubernetes is asked for exactly the right that a request needs. Without its answer, nothing is allowed."""

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from ganger.api.access import AccessPolicy
from ganger.api.auth.policy_setup import access_policy_from_options
from ganger.api.auth.reviews import ACCESS_REVIEWS, CACHE_TTL_US, TOKEN_REVIEWS, KubernetesAuthority, TtlCache
from ganger.api.auth.server_options import ServerOptions
from ganger.sources.api_server.errors import ClusterError
from ganger.sources.api_server.opening import resolve_cluster_access
from support.api_servers.scripted_api_server import Reply, ScriptedApiServer, http_reply, write_kubeconfig
from support.running.api_world import CORE, GANGER_V1, NODES, PODS, SCHEDULING, Api
from support.running.tokens import bearer, token_of

ADA = {"uid": "7", "groups": ["research"], "extra": {"scopes": ["read"]}}


def _review_reply(**fields: Any) -> Reply:
    return http_reply({"status": fields}, "201 Created")


@pytest.fixture
def kubernetes(api: Api, tmp_path: Path) -> Iterator[ScriptedApiServer]:
    """The API server that `api` asks. At first it allows everything to the user ada."""
    with ScriptedApiServer().running() as server:
        server.answer(TOKEN_REVIEWS, _review_reply(authenticated=True, user={"username": "ada", **ADA}))
        server.answer(ACCESS_REVIEWS, _review_reply(allowed=True))
        access = resolve_cluster_access(kubeconfig=write_kubeconfig(tmp_path, server.url))
        with closing(KubernetesAuthority(access, "default", api.clock.now)) as reviews:
            api.app.state.policy = AccessPolicy(reviews)
            api.client.headers.update(bearer("ada"))
            yield server


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("asked", "attributes"),
    [
        (f"GET {PODS}", "verb=list resource=pods namespace=default"),
        (f"GET {NODES}?watch=0&watch=YES", "verb=watch resource=nodes"),
        (f"GET {NODES}?watch=1&watch=0", "verb=list resource=nodes"),
        (f"POST {PODS}", "verb=create resource=pods namespace=default"),
        (f"DELETE {NODES}", "verb=deletecollection resource=nodes"),
        (f"PUT {NODES}/a/status", "verb=update resource=nodes subresource=status name=a"),
        (f"DELETE {CORE}/namespaces/a", "verb=delete resource=namespaces namespace=a name=a"),
        (f"GET {CORE}/namespaces/a/events", "verb=list resource=events namespace=a"),
        (
            f"PATCH {SCHEDULING}/namespaces/a/podgroups/b",
            "verb=patch resource=podgroups group=scheduling.k8s.io namespace=a name=b",
        ),
        (
            f"GET /clusters/default{GANGER_V1}/namespaces/%61/PG%2Fb/why/",
            "verb=get resource=podgroups group=scheduling.k8s.io subresource=why namespace=a name=b",
        ),
        (f"GET {GANGER_V1}/no/a/history", "verb=get resource=nodes subresource=history name=a"),
        (
            f"GET {GANGER_V1}/namespaces/a/pods/b/rejections",
            "verb=get resource=pods subresource=history namespace=a name=b",
        ),
        (
            f"GET {GANGER_V1}/namespaces/a/jobs/b/rejections",
            "verb=get resource=pods subresource=history namespace=a",
        ),
        (f"POST {GANGER_V1}/whatif", "verb=create resource=pods subresource=whatif"),
        (f"GET {GANGER_V1}/log/3", f"verb=get path={GANGER_V1}/log"),
        (f"PUT {GANGER_V1}/config", f"verb=put path={GANGER_V1}/config"),
    ],
)
def test_each_request_sends_the_matching_subject_access_review(
    api: Api, kubernetes: ScriptedApiServer, asked: str, attributes: str
) -> None:
    kubernetes.answer(ACCESS_REVIEWS, _review_reply(allowed=False))
    assert api.refused(*asked.split())[0] == 403
    token, *_, right = (json.loads(each.body)["spec"] for each in kubernetes.requests)
    field = "nonResourceAttributes" if "path=" in attributes else "resourceAttributes"
    assert token == {"token": token_of("ada")}
    assert right == {"user": "ada", **ADA, field: dict(each.split("=") for each in attributes.split())}


def test_head_needs_the_right_of_get(api: Api, kubernetes: ScriptedApiServer) -> None:
    kubernetes.answer(ACCESS_REVIEWS, _review_reply(allowed=False))
    assert api.client.head(f"{GANGER_V1}/state").status_code == 403
    right = json.loads(kubernetes.requests[-1].body)["spec"]
    assert right["nonResourceAttributes"] == {"verb": "get", "path": f"{GANGER_V1}/state"}


def test_a_line_break_after_a_path_does_not_get_past_the_review(api: Api) -> None:
    assert api.refused("GET", f"{GANGER_V1}/state%0A")[0] == 404


@pytest.mark.parametrize(
    ("review", "reply", "code"),
    [
        pytest.param(TOKEN_REVIEWS, _review_reply(error="expired"), 401, id="expired"),
        pytest.param(ACCESS_REVIEWS, _review_reply(evaluationError="no role"), 403, id="revoked"),
        pytest.param(TOKEN_REVIEWS, http_reply({}, "429 Too Many Requests"), 503, id="busy"),
        pytest.param(ACCESS_REVIEWS, http_reply(b"<html>"), 503, id="not Kubernetes"),
        pytest.param(ACCESS_REVIEWS, Reply(b"", ends=True), 503, id="no answer"),
        pytest.param(
            ACCESS_REVIEWS, Reply(_review_reply(allowed=True).content[:-1], ends=True), 503, id="cut"
        ),
    ],
)
def test_cached_approval_expires_and_a_failing_review_then_denies(
    api: Api, kubernetes: ScriptedApiServer, review: str, reply: Reply, code: int
) -> None:
    api.get(PODS)
    kubernetes.answer(review, reply)
    api.get(PODS)
    api.clock.advance_to(api.clock.now() + CACHE_TTL_US)
    assert api.refused("GET", PODS)[0] == code


def test_cached_approval_is_not_reused_for_same_user_with_other_groups(
    api: Api, kubernetes: ScriptedApiServer
) -> None:
    api.get(PODS)
    kubernetes.answer(TOKEN_REVIEWS, _review_reply(authenticated=True, user={"username": "ada"}))
    kubernetes.answer(ACCESS_REVIEWS, _review_reply(allowed=False))
    assert api.refused("GET", PODS, headers=bearer("other"))[0] == 403


@pytest.mark.usefixtures("kubernetes")
def test_kubernetes_rbac_rights_grant_no_access_to_other_clusters(api: Api) -> None:
    assert api.refused("GET", f"/clusters/other{PODS}")[0] == 403


def test_forbidden_access_review_error_names_the_auth_delegator_role(
    api: Api, kubernetes: ScriptedApiServer
) -> None:
    kubernetes.forbid("subjectaccessreviews")
    with pytest.raises(ClusterError, match="system:auth-delegator"):
        api.app.state.policy.authority.check_reviews_allowed()


def test_review_cache_evicts_its_oldest_entry_when_full() -> None:
    recent, numbers = TtlCache[int](2, 1, lambda: 0), iter(range(9))
    assert [recent.get_or_compute(question, lambda: next(numbers)) for question in "abacba"] == [
        0,
        1,
        0,
        2,
        1,
        3,
    ]


@pytest.mark.parametrize(("audiences", "code"), [(["ganger"], 200), (["other"], 401), ([], 401)])
def test_token_without_the_configured_audience_returns_401(
    api, kubernetes, tmp_path, audiences, code
) -> None:
    user = {"username": "ada"}
    kubernetes.answer(TOKEN_REVIEWS, _review_reply(authenticated=True, user=user, audiences=audiences))
    kubeconfig = write_kubeconfig(tmp_path, kubernetes.url)
    options = ServerOptions(
        host="", port=0, auth="kubernetes", kubeconfig=kubeconfig, token_audiences=("ganger",)
    )
    with access_policy_from_options(options, "default") as api.app.state.policy:
        reply = api.client.get(PODS)
        assert reply.status_code == code
        assert code == 200 or 'for the audience "ganger"' in reply.json()["message"]
        assert "kubectl create token NAME --audience ganger" in api.client.get("/ui/sign-in").text
    reviews = [json.loads(each.body)["spec"] for each in kubernetes.requests]
    assert {"token": token_of("ada"), "audiences": ["ganger"]} in reviews
