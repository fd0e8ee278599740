"""Play the situations of `situations.yaml`, a few at a time, and judge what `why` says."""

import json
import re
import shlex
import time
from collections.abc import Generator, Iterator
from pathlib import Path
from string import Template
from typing import Any

import yaml

from ganger.testing.manifests import Manifest
from support.real_cluster.cluster import gang_labels
from support.real_nodes.cluster import Cluster, describe_objects

Step = dict[str, Any]
SITUATIONS: dict[str, list[Step]] = yaml.safe_load(Path(__file__).with_name("situations.yaml").read_text())

STEP_TIMEOUT_S = 420
_LAG_S = 15
"""How far a log may be behind the cluster."""
_AT_ONCE = 5
"""With more Pods, an emulated node is soon not ready."""


class Failure(Exception):
    pass


def needs_guest(steps: list[Step]) -> bool:
    return any("guest" in step or "node" in step for step in steps)


def placeholders(cluster: Cluster, node: Manifest, image: str) -> dict[str, str]:
    """Return the values of the `$NAME`s in situations."""
    room = node["status"]["allocatable"]["ephemeral-storage"]
    return {
        "IMAGE": image,
        "LOW": cluster.name,
        "NODE": node["metadata"]["name"],
        "SHARE": re.sub(r"\d+", lambda number: str(int(number[0]) * 2 // 5), room),
    }


def play_all(cluster: Cluster, node: Manifest, image: str, names: list[str]) -> Iterator[tuple[str, str]]:
    """Yields each name when it is over, and what was wrong, if anything."""
    values, waiting, playing = placeholders(cluster, node, image), list(names), {}
    while waiting or playing:
        objects = cluster.objects()
        while waiting and _may_join(waiting[0], list(playing)):
            name = waiting.pop(0)
            job = f"train{list(SITUATIONS).index(name):02}"
            steps = json.loads(Template(json.dumps(SITUATIONS[name])).safe_substitute(values, JOB=job))
            playing[name] = _play(cluster, steps, {**values, "JOB": job})
            next(playing[name])
        for name, play in list(playing.items()):
            try:
                play.send(objects)
            except StopIteration as end:
                del playing[name]
                yield name, end.value
        time.sleep(2)


def _may_join(name: str, playing: list[str]) -> bool:
    """What changes the node is alone on it, and no two situations have gangs."""
    steps = [step for each in (name, *playing) for step in SITUATIONS[each]]
    with_gangs = sum("gang" in SITUATIONS[each][0].get("job", ()) for each in (name, *playing))
    return not playing or (len(playing) < _AT_ONCE and with_gangs < 2 and not any("node" in s for s in steps))


def _play(
    cluster: Cluster, steps: list[Step], values: dict[str, str]
) -> Generator[None, list[Manifest], str]:
    """Is sent the objects of the cluster after each pause. All steps run: later ones repair the node."""
    prefix, jobs, log, faults = values["JOB"], [], "record", []
    yield
    for step in steps:
        if "node" in step and cluster.shell:
            cluster.shell(step["node"])
        if "job" in step:
            jobs.append("-".join(filter(None, (prefix, step["job"].get("name")))))
            log = "schedule" if "gang" in step["job"] else "record"
            cluster.kubectl(
                "create", "-f", "-", given=json.dumps(job_manifest(cluster, jobs[-1], step["job"], values))
            )
        if "kubectl" in step:
            cluster.kubectl(*shlex.split(step["kubectl"]))
        try:
            yield from _wait_for_step(step, prefix)
            if "says" in step:
                _check_why(cluster, jobs[-1], step, None)
                _check_why(cluster, jobs[-1], step, log)
        except Failure as failure:
            faults.append(str(failure))
    cluster.kubectl("delete", "job", *jobs, "--wait=false")
    if log == "schedule":
        try:
            yield from _wait_for_step({"until": [r"\A(?![\s\S]*^Pod )"]}, prefix)
        except Failure as failure:
            faults.append(str(failure))
    return "\n".join(faults)


def _wait_for_step(step: Step, prefix: str) -> Generator[None, list[Manifest]]:
    end = time.monotonic() + STEP_TIMEOUT_S
    while True:
        text = describe_objects((yield), prefix)
        if "never" in step and re.search(step["never"], text):
            raise Failure(f"the cluster must never show {step['never']}:\n{text}")
        if all(re.search(each, text, re.MULTILINE) for each in step.get("until", ())):
            return
        if time.monotonic() > end:
            raise Failure(f"the cluster did not reach {step['until']} in {STEP_TIMEOUT_S} s:\n{text}")


def _check_why(cluster: Cluster, job: str, step: Step, log: str | None) -> None:
    """The live answer has one try. All answers are kept in `answers.log`."""
    code, end = step.get("exit", 1), time.monotonic() + (_LAG_S if log else 0)
    wanted = [*step["says"], *(() if log else step.get("live_says", ()))]
    while True:
        answer = cluster.why(job, log)
        report = f"from {log or 'the cluster'}, exit code {answer.returncode}:\n{answer.stdout}"
        with (cluster.folder / "answers.log").open("a") as file:
            print(report, file=file)
        text = " ".join(answer.stdout.split())
        if answer.returncode == code and all(re.search(each, text) for each in wanted):
            return
        if time.monotonic() >= end:
            raise Failure(f"expected {wanted} and exit code {code}; got {report}")


def job_manifest(cluster: Cluster, name: str, given: Step, values: dict[str, str]) -> Manifest:
    """In the guest, Pods are without a network of their own, which is slow to make."""
    container = {"name": "worker", "image": values["IMAGE"], "command": ["sleep", "3600"]}
    pod = {
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "hostNetwork": cluster.shell is not None,
    }
    size, labels = given.get("gang", 1), {}
    if "gang" in given:
        labels = gang_labels(name, size)
        container["resources"] = {"requests": {"ephemeral-storage": values["SHARE"]}}
        on_the_node = {
            "matchFields": [{"key": "metadata.name", "operator": "In", "values": [values["NODE"]]}]
        }
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [on_the_node]}}
        pod |= {"schedulerName": cluster.name, "affinity": {"nodeAffinity": required}}
    pod |= {"containers": [container | given.get("container", {})], **given.get("pod", {})}
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"parallelism": size, "completions": size, "backoffLimit": 0, "template": template}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": spec | given.get("spec", {}),
    }
