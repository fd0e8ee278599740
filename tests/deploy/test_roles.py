"""The roles of deploy/ allow what the code asks for, and no more."""

import re
import textwrap
from collections.abc import Iterator
from itertools import groupby, product
from pathlib import Path

import pytest
from starlette.requests import Request

from ganger.api.access import PathRight, Right
from ganger.api.auth.rules import READ_ONLY_POSTS, READER_PATHS, access_rules_by_route
from ganger.domain.kube.kinds import KINDS
from support.api_servers.recorder_resources import RESOURCES
from support.commands.deployed import deployed, grants


def test_recorder_role_grants_exactly_list_and_watch_on_read_resources() -> None:
    read = (*RESOURCES, ("", "configmaps"))
    assert grants("ganger-recorder") == {(verb, *each) for verb in ("list", "watch") for each in read}
    rules = deployed("ClusterRole")["ganger-recorder"]["rules"]
    names = [each["resourceNames"] for each in rules if "configmaps" in each["resources"]]
    assert names == [["cluster-autoscaler-status"]]


def test_read_resources_include_no_configmaps_secrets_or_wildcard() -> None:
    assert not {"configmaps", "secrets", "*"} & {plural for _, plural in RESOURCES}


@pytest.mark.parametrize(
    ("file", "name", "indent", "verbs"),
    [
        ("deploy/base/recorder-role.yaml", "ganger-recorder", "  ", "list, watch"),
        ("deploy/cli-role.yaml", "ganger-cli", "", "list, watch"),
    ],
)
def test_role_files_match_rules_generated_from_the_declared_resources(
    request, file, name, indent, verbs
) -> None:
    """`--rewrite-golden` writes them."""
    rules = ""
    for group, resources in groupby(RESOURCES, key=lambda each: each[0]):
        plurals = f"  resources: [{', '.join(plural for _, plural in resources)}]"
        lines = textwrap.fill(plurals, 110, subsequent_indent=" " * 14)
        rules += f"- apiGroups: [{group or chr(34) * 2}]\n{lines}\n  verbs: [{verbs}]\n"
    path = Path(__file__).parents[2] / file
    old_rules = re.compile(rf"(?<=  name: {name}\nrules:\n)(?:[ -] .*\n)+")
    wanted, count = old_rules.subn(textwrap.indent(rules, indent), path.read_text())
    if request.config.getoption("--rewrite-golden"):
        path.write_text(wanted)
    assert (count, path.read_text()) == (1, wanted), "run this test with --rewrite-golden"


def _rights_to_read() -> Iterator[Right]:
    """The rights of all requests that change nothing."""
    for (route, rule), kind, query in product(access_rules_by_route().items(), KINDS, (b"", b"watch=true")):
        method, path = route.split()
        is_for_kind = "{kind}/{name}" not in path or kind.namespaced == ("{namespace}" in path)
        if is_for_kind and (method == "GET" or path in READ_ONLY_POSTS):
            values = {"kind": kind.plural, "namespace": "team-a", "name": "trainer"}
            given = {name: value for name, value in values.items() if f"{{{name}}}" in path}
            yield from rule(Request({"type": "http", "path_params": given, "query_string": query}))


def _grant_for(right: Right) -> tuple[str, ...]:
    if isinstance(right, PathRight):
        return right.verb, right.path
    if right.subresource in ("", "status"):  # `status` answers with the object, which a reader can get
        return right.verb, right.group, right.resource
    return right.verb, right.group, f"{'*' if right.verb == 'get' else right.resource}/{right.subresource}"


def test_user_roles_grant_exactly_the_rights_of_read_only_routes() -> None:
    granted = grants("ganger-reader", "ganger-pages", "ganger-simulator", "ganger-metrics")
    assert granted == {_grant_for(right) for right in _rights_to_read()}


def test_pages_role_grants_only_get_on_namespace_filtered_paths() -> None:
    assert grants("ganger-pages") == {("get", path) for path in READER_PATHS}
