from collections.abc import Iterator

import pytest

from support.api_servers.scripted_api_server import ScriptedApiServer, serving_tls, small_cluster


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
