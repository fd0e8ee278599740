"""The roles of deploy/ allow what the code asks for, and no more."""

from collections.abc import Iterator
from itertools import product

from starlette.requests import Request

from deployed import grants
from ganger.api.auth.rights import PathRight, Right
from ganger.api.auth.rules import QUESTIONS_BY_POST, READER_PATHS, access_rules
from ganger.domain.kube.kinds import KINDS
from ganger.live.recording.resources import RESOURCES


def test_the_recorder_may_list_and_watch_what_it_asks_for() -> None:
    assert grants("ganger-recorder") == {(verb, *each) for verb in ("list", "watch") for each in RESOURCES}


def _rights_to_read() -> Iterator[Right]:
    """The rights of all requests that change nothing."""
    for (route, rule), kind, query in product(access_rules().items(), KINDS, (b"", b"watch=true")):
        method, path = route.split()
        is_for_kind = "{kind}/{name}" not in path or kind.namespaced == ("{namespace}" in path)
        if is_for_kind and (method == "GET" or path in QUESTIONS_BY_POST):
            values = {"kind": kind.plural, "namespace": "team-a", "name": "trainer"}
            given = {name: value for name, value in values.items() if f"{{{name}}}" in path}
            yield from rule(Request({"type": "http", "path_params": given, "query_string": query}))


def _grant_for(right: Right) -> tuple[str, ...]:
    if isinstance(right, PathRight):
        return right.verb, right.path
    if right.subresource in ("", "status"):  # `status` answers with the object, which a reader can get
        return right.verb, right.group, right.resource
    return right.verb, right.group, f"{'*' if right.verb == 'get' else right.resource}/{right.subresource}"


def test_the_roles_of_users_allow_every_question_and_nothing_else() -> None:
    granted = grants("ganger-reader", "ganger-pages", "ganger-simulator", "ganger-metrics")
    assert granted == {_grant_for(right) for right in _rights_to_read()}


def test_the_role_that_a_team_gets_everywhere_has_only_filtered_answers() -> None:
    assert grants("ganger-pages") == {("get", path) for path in READER_PATHS}
