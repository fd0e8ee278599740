"""A server in a thread of the test's process."""

import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import uvicorn

from ganger.api.clusters import Clusters
from support.commands.cli_world import MemoryCluster
from support.running.api_world import application


@contextmanager
def serving(cluster: MemoryCluster, name: str = "remote") -> Iterator[str]:
    """The URL of a server without a worker on the store of `cluster`, at the time of `cluster`."""
    with (
        closing(Clusters(cluster.store, "default", clock=lambda: cluster.clock, work=False)) as clusters,
        listening(application(clusters, name)) as url,
    ):
        yield url


@contextmanager
def listening(app: Any) -> Iterator[str]:
    """The URL of a server that runs `app`."""
    config = uvicorn.Config(app, port=0, lifespan="off", log_level="critical", ws="none")
    with closing(config.bind_socket()) as socket:
        socket.listen()
        running = uvicorn.Server(config)
        thread = threading.Thread(target=running.run, kwargs={"sockets": [socket]})
        thread.start()
        try:
            yield f"http://127.0.0.1:{socket.getsockname()[1]}"
        finally:
            running.should_exit = True
            thread.join()
