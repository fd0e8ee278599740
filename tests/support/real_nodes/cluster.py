"""A namespace of its own in a cluster with kubelets, with `ganger record` and `ganger schedule` beside it."""

import json
import secrets
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from ganger.testing.manifests import Manifest
from support.commands.serving import GANGER


@dataclass(frozen=True)
class Cluster:
    """`name` is that of the namespace, the scheduler, its Lease, and a PriorityClass below the default."""

    kubectl_program: str
    flags: tuple[str, ...]
    folder: Path
    shell: Callable[[str], object] | None
    name: str

    def kubectl(self, *words: str, given: str = "") -> str:
        command = [self.kubectl_program, *self.flags, "--namespace", self.name, *words]
        return subprocess.run(command, input=given, capture_output=True, text=True, check=True).stdout

    def objects(self, kinds: str = "jobs,pods,events,nodes") -> list[Manifest]:
        return json.loads(self.kubectl("get", kinds, "--output", "json"))["items"]

    def usable_node(self) -> Manifest | None:
        ready = (each for each in self.objects("nodes") if "KubeletReady" in str(each["status"]))
        return next((each for each in ready if not each["spec"].get("taints")), None)

    def why(self, job: str, log: str | None) -> subprocess.CompletedProcess[str]:
        """Ask the log of `record` or `schedule`, or else the cluster."""
        source = ["--store", self.folder / f"{log}.db", "why"] if log else ["why", *self.flags]
        command = [GANGER, *source, f"job/{job}", "--namespace", self.name]
        return subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
        )


@contextmanager
def temporary_namespace(
    kubectl: str, flags: tuple[str, ...], folder: Path, shell: Callable[[str], object] | None
) -> Iterator[Cluster]:
    """All that it makes in the cluster is deleted at the end."""
    name = f"ganger-test-{secrets.token_hex(3)}"
    cluster = Cluster(kubectl, flags, folder, shell, name)
    with ExitStack() as stack:
        for kind, *options in (["namespace"], ["priorityclass", "--value=-5", "--preemption-policy=Never"]):
            cluster.kubectl("create", kind, name, *options)
            stack.callback(cluster.kubectl, "delete", kind, name, f"--wait={shell is None}", "--timeout=5m")
        stack.callback(cluster.kubectl, "delete", "lease", name, "-n", "kube-system", "--ignore-not-found")
        for command, option in (("record", "--namespace"), ("schedule", "--name")):
            log = stack.enter_context((folder / f"{command}.log").open("wb"))
            words = [GANGER, "--store", folder / f"{command}.db", command, *flags, option, name]
            stack.callback(stack.enter_context(subprocess.Popen(words, stdout=log, stderr=log)).kill)
        yield cluster


def describe_objects(objects: list[Manifest], prefix: str) -> str:
    """A line for each Node, and for each Job, Pod and Event whose name has `prefix`. They are sorted."""
    lines = []
    for each in objects:
        kind, status = each["kind"], json.dumps(each.get("status"), separators=(",", ":"))
        if kind == "Node":
            lines.append(f"Node {each['spec'].get('taints')} {each['status'].get('conditions')}\n")
        elif not each["metadata"]["name"].startswith(prefix):
            continue
        elif kind == "Event":
            lines.append(f"Event {each['reason']}\n")
        elif kind == "Pod":
            place = "bound" if each["spec"].get("nodeName") else "unbound"
            place = "terminating" if "deletionTimestamp" in each["metadata"] else place
            lines.append(f"Pod {place} {each['status']['phase']} {status}\n")
        else:
            lines.append(f"Job {status}\n")
    return "".join(sorted(lines))
