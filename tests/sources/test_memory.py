"""A large cluster is read in little memory."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from support.api_servers.scripted_api_server import (
    Reply,
    Request,
    ScriptedApiServer,
    http_reply,
    recorded_body,
    write_kubeconfig,
)

PODS = 20_000
PAGE = 500
SIZE = 7_500
"""What a running Pod takes as JSON, most of it `managedFields`."""
MOST_MIB = 300

READ = """
import sys
from pathlib import Path
from ganger.sources.api_server.opening import open_live_cluster_source
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

folder = Path(sys.argv[1])
clock = VirtualClock(0)
store = open_store(str(folder / "ganger.db"), create=True, durable=False)
cluster = Cluster.open(store, "default", clock=clock)
with open_live_cluster_source(kubeconfig=folder / "kubeconfig") as source:
    write_sources_to_log(cluster, clock, [source])
(peak,) = (line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("VmHWM"))
print(len(cluster.state.pods), int(peak.split()[1]) // 1024)
"""


def _pod() -> str:
    """A Pod of the recorded cluster, as large as they are, with NAME for its name."""
    pod = json.loads(recorded_body("list/pages-1"))["items"][0]
    pod["metadata"] |= {"name": "NAME", "uid": "NAME", "managedFields": []}
    pod["metadata"]["managedFields"] = [{"manager": "x" * (SIZE - len(json.dumps(pod)))}]
    return json.dumps(pod)


@pytest.mark.slow
@pytest.mark.skipif(not Path("/proc/self/status").exists(), reason="the peak is read from Linux's /proc")
def test_twenty_thousand_pods_are_read_in_little_memory(server: ScriptedApiServer, tmp_path: Path) -> None:
    pod = _pod()

    def page(request: Request) -> Reply:
        begin = int(request.query.get("continue", 0))
        end = begin + PAGE
        items = ",".join(pod.replace("NAME", f"pod-{number}") for number in range(begin, end))
        rest = "" if end == PODS else str(end)
        return http_reply(f'{{"metadata": {{"continue": "{rest}"}}, "items": [{items}]}}'.encode())

    server.answer("/api/v1/pods", page)
    write_kubeconfig(tmp_path, server.url)
    done = subprocess.run([sys.executable, "-c", READ, tmp_path], check=True, capture_output=True, text=True)
    pods, peak = map(int, done.stdout.split())
    assert pods == PODS
    assert peak < MOST_MIB
