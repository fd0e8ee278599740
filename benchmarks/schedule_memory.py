"""The memory of `ganger schedule` while Indexed Jobs come and go, and its metrics are scraped.

The API server is a stand-in, which also plays the Job controller and the kubelets. Each Job is a gang of
labels with a template of its own. Jobs come in waves that are larger than the cluster, so some have to wait.
There is one scrape in each wave. Memory is the resident set after a wave, from /proc, so this needs Linux.
"""

import socket
import sys
import tempfile
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.error import HTTPError
from urllib.request import urlopen

from benchmarks.harness import Row, sized
from benchmarks.indexed_jobs import JOBS, ROOM, JobsApiServer, job_of_pod, key_of, pod_of_job
from benchmarks.listed_pods import DELETING, RUNNING, SUCCEEDED
from benchmarks.processes import start
from ganger.domain.kube.kinds import POD
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.forking import pid_of
from support.commands.serving import GANGER
from support.real_cluster.cluster import node_of

PODS: Final = sized(50_000, tiny=2 * (ROOM + 8))
GANG: Final = 4
WAVE: Final = sized(200, tiny=ROOM + 8)


def measure(pods: int = PODS) -> list[Row]:
    """The rows of this module. `pods` is a multiple of two waves."""
    resident: dict[int, float] = {}
    with tempfile.TemporaryDirectory() as folder, JobsApiServer().running() as server:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        words = f"--store log.db schedule --policy gpu --metrics-port {port} --kubeconfig".split()
        with start([GANGER, *words, write_kubeconfig(Path(folder), server.url)], cwd=folder) as ganger:
            try:
                for ended in range(WAVE, pods + 1, WAVE):
                    _run_wave(server, range(ended - WAVE, ended), port)
                    resident[ended] = resident_mib(pid_of(ganger))
                    if ended % (5 * WAVE) == 0:
                        print(f"{ended:,} Pods have ended: {resident[ended]:.1f} MiB", file=sys.stderr)
            finally:
                ganger.kill()
    what = f"memory of `schedule` after {pods:,} Pods have come and gone ({resident[pods]:.0f} MiB)"
    reference = f"after {pods // 2:,} ({resident[pods // 2]:.0f} MiB)"
    return [Row("P76", what, reference, resident[pods] / resident[pods // 2], "× the memory")]


def _run_wave(server: JobsApiServer, numbers: range, port: int) -> None:
    waiting = {}
    with server.changed:
        for number in numbers:
            pod = pod_of_job(number, GANG)
            if number % GANG == 0:
                server.put(JOBS, job_of_pod(pod, GANG))
            server.put(POD, pod)
            waiting[key_of(pod)] = number
    while waiting:
        bound = {waiting.pop(key): pod for key, pod in server.bound(min(ROOM, len(waiting))).items()}
        for stage in (RUNNING, SUCCEEDED, DELETING):
            changed = [pod_of_job(number, GANG, stage, node_of(pod)) for number, pod in bound.items()]
            with server.changed:
                for pod in changed:
                    server.put(POD, pod)
            if stage == RUNNING and waiting:
                scrape(port)
        with server.changed:
            for number, pod in bound.items():
                server.delete(POD, key_of(pod))
                if number % GANG == 0:
                    server.delete(JOBS, f"default/{pod['metadata']['labels']['job-name']}")


def scrape(port: int) -> None:
    """A scheduler that is too busy for a scrape answers 503, and is asked again."""
    while True:
        try:
            with urlopen(f"http://127.0.0.1:{port}/metrics") as answer:
                answer.read()
                return
        except HTTPError as error:
            if error.code != HTTPStatus.SERVICE_UNAVAILABLE:
                raise


def resident_mib(process: int) -> float:
    return int(Path(f"/proc/{process}/status").read_text().partition("VmRSS:")[2].split()[0]) / 1024
