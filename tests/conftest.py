"""Fixtures that the tests of several folders use."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from tempfile import mkdtemp

import pytest
import yaml

from ganger.counterfactuals import search_budget
from support.api_servers.scripted_api_server import ScriptedApiServer, serving_tls, small_cluster

pytest_plugins = (
    "support.api_servers.shared_planes",
    "support.suite.golden",
    "support.suite.made_once",
    "support.stores.store_fixtures",
)

# ganger lays out its text by COLUMNS. readline sets it for child processes, unseen by os.environ.
os.environ.pop("COLUMNS", None)
os.unsetenv("COLUMNS")

search_budget.SURVIVED_ERRORS = ()  # a search that fails must fail its test

# Tests write manifests for kubectl's YAML, in which a name such as `n` needs quotes.
yaml.SafeDumper.add_implicit_resolver("tag:yaml.org,2002:bool", re.compile("^[yYnN]$"), list("yYnN"))


@pytest.fixture
def tmp_path(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """As pytest's own, which lists the folders of all earlier tests to number the next one."""
    name = re.sub(r"\W", "_", request.node.name)[:24]
    return Path(mkdtemp(prefix=name, dir=tmp_path_factory.getbasetemp()))


@pytest.fixture
def server() -> Iterator[ScriptedApiServer]:
    """An API server with a small cluster, which a test can have answer otherwise."""
    with small_cluster(ScriptedApiServer()).running() as server:
        yield server


@pytest.fixture
def tls_server() -> Iterator[ScriptedApiServer]:
    """The same with TLS, for a kubeconfig that is `trusting()`."""
    with small_cluster(ScriptedApiServer(serving_tls())).running() as server:
        yield server
