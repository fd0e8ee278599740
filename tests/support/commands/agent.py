"""The client of the MCP SDK, for tests that are not asynchronous."""

import json
import os
from contextlib import closing, contextmanager

from anyio.from_thread import start_blocking_portal
from mcp import Client, StdioServerParameters

from ganger.cli.agents.server import AgentServer
from ganger.cli.agents.source import ServedSource
from ganger.cli.agents.tools import Tools
from ganger.questions.settings import ObservedCluster, Settings
from support.commands.forking import python
from support.commands.serving import GANGER


class Agent:
    """The client checks each result against the schema of its tool."""

    def __init__(self, portal, client):
        self._portal, self._client = portal, client

    def tools(self):
        return self._portal.call(self._client.list_tools).tools

    def ask(self, tool, **arguments):
        result = self._portal.call(self._client.call_tool, tool, arguments)
        (content,) = result.content
        assert not result.is_error, content.text
        assert json.loads(content.text) == result.structured_content
        assert (
            len(json.dumps(result.structured_content, ensure_ascii=False).encode())
            < arguments.get("max_kb", 8) * 1000
        )
        return result.structured_content

    def error(self, tool, **arguments):
        result = self._portal.call(self._client.call_tool, tool, arguments)
        assert result.is_error, result
        return result.content[0].text


@contextmanager
def _connect(server):
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(Client(server)) as client:
        yield Agent(portal, client)


def over_stdio(*words):
    """A client of `ganger WORDS`."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GANGER_")}
    command, *arguments = map(str, (*python(), GANGER, *words))
    return _connect(StdioServerParameters(command=command, args=arguments, env=environment))


@contextmanager
def in_process(*files, store="", cluster="default", server=None, kubeconfig=None, **more):
    """A client of a server in this process."""
    observed = ObservedCluster(files, kubeconfig=kubeconfig) if files or kubeconfig else None
    with (
        closing(ServedSource(Settings(str(store), cluster, observed), server, **more)) as source,
        _connect(AgentServer(Tools(source, "default"))) as agent,
    ):
        yield agent
